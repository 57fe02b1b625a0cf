"""Takes every name that a user can give to Kafka's tools from its jars, and finds those that ours neither know nor list."""

import re
import zipfile
from collections.abc import Iterator
from fnmatch import fnmatchcase
from pathlib import Path

from both_tools import MAINS, Node, Result, Tools

CLIENT = "client properties"
# Of a message that says that a name is not known.
UNKNOWN = re.compile(r"unexpected argument|unrecognized subcommand|not known to this tool|cannot be loaded|deserializer \S+ is not supported|invalid (choice|value)")


def listed() -> dict[tuple[str, str], str]:
    """The reason for each tool and name in the manual's list, which a test keeps equal to the code's."""
    page = (Path(__file__).parents[2] / "specs/tools.md").read_text().split("### Refused\n")[1].split("\n## ")[0]
    rows = re.findall(r"^\| (.+?) \| `(.+)` \| (.+) \|$", page, re.MULTILINE)
    return {(tool, name): reason for tool, names, reason in rows for name in names.split("`, `")}


class Names:
    def __init__(self, tools: Tools, node: Node) -> None:
        self.tools, self.node, self.listed = tools, node, listed()
        self.used: set[tuple[str, str]] = set()
        self.count = 0
        self.classes: dict[str, Path] = {}
        for jar in tools.lib.glob("kafka*.jar"):
            with zipfile.ZipFile(jar) as archive:
                self.classes |= {name.removesuffix(".class").replace("/", "."): jar for name in archive.namelist()}

    def judge(self, tool: str, name: str, result: Result) -> Iterator[str]:
        """A listed name must give its reason, and any other must be known."""
        self.count += 1
        said = result.out + result.err
        entry = next((entry for entry in self.listed if entry[0] == tool and fnmatchcase(name, entry[1])), None)
        if entry and self.listed[entry] in said:
            self.used.add(entry)
        # The producer has a meaning for this one.
        elif entry and name != "retries":
            yield f"{tool}: {name} is listed, but the tool does not give the reason: {result}"
        elif UNKNOWN.search(said):
            yield f"{tool}: {name} neither works nor is listed: {said}"

    def online(self, tool: str, *words: str) -> Result:
        usual = {"topics": "--list", "produce": "--topic names", "consume": "--topic names --max-messages 0", "configs": "--describe"}[tool]
        return self.tools.ours([tool, "--bootstrap-server", self.node.server, *usual.split(), *words])

    def options(self, path: list[str]) -> Iterator[str]:
        theirs, ours = self.tools.kafka([*path, "--help"]), self.tools.ours([*path, "--help"])
        if ours.exit:
            yield f"{' '.join(path)} is missing: {ours.err}"
            return
        # An option starts a line of the help, or follows another spelling of itself.
        heads = re.findall(r"^ {0,2}(-[\w.-]+(?: [A-Z_]+)?(?:, -[\w.-]+)*)", theirs.out + theirs.err, re.MULTILINE)
        names = {name for head in heads for name in re.findall(r"(?<![\w-])--?[a-zA-Z][\w.-]*", head)}
        assert "--help" in names, theirs
        shown = set(re.findall(r"(?<![\w-])--?[a-zA-Z][\w.-]*\w|(?<![\w-])-[a-zA-Z]\b", ours.out))
        for name in sorted(names):
            if name == "--delete-config" and path == ["topics"]:
                result = self.online("topics", name, "x")
            elif (path[0], name) in self.listed or not any(other.startswith(name) for other in shown):
                result = self.tools.ours([*path, name])
            else:
                # Our parser would take the start of another option for that option.
                result = Result(0, "" if name in shown else "unexpected argument", "")
            yield from self.judge(path[0], name, result)
        choices = ",".join(re.findall(r"^  \{([a-z,-]+)\}", theirs.out, re.MULTILINE)).split(",")
        if path == ["transactions"]:
            choices = re.findall(r"^ {4}(\w[\w-]+)", theirs.out, re.MULTILINE)
            assert "list" in choices, theirs
        for choice in filter(None, choices):
            yield from self.options([*path, choice])

    def format(self, *words: str) -> Result:
        file = str(self.node.home / "server.properties")
        return self.tools.ours(["storage", "format", "--standalone", "--ignore-formatted", "-t", "JEXY6aqzQY-32P5TStzaFg", "-c", file, *words])

    def properties_of(self, name: str) -> list[str]:
        """The string constants of a class that look like the name of a property."""
        with zipfile.ZipFile(self.classes[name]) as archive:
            constants = re.findall(rb"\x01\x00(.)([a-z]+(?:\.[a-z]+)+)", archive.read(name.replace(".", "/") + ".class"), re.DOTALL)
        found = [text.decode() for length, text in constants if length[0] == len(text)]
        assert "key.separator" in found, found
        return found

    def classes_like(self, pattern: str) -> list[tuple[str, str]]:
        found = [(name, name.rsplit(".", 1)[1]) for name in self.classes if re.fullmatch(rf"org\.apache\.kafka\.{pattern}", name)]
        assert found, pattern
        return found

    def properties(self) -> Iterator[str]:
        file = self.node.home / "client.properties"
        for tool, kind, more in [("topics", "admin", []), ("produce", "producer", []), ("consume", "consumer", ["group.protocol=consumer"])]:
            for name in self.tools.names[kind] + more:
                # A tool that refuses the value knows the name.
                file.write_text(name if "=" in name else f"{name}=1")
                yield from self.judge(CLIENT, name, self.online(tool, "--command-config", str(file)))
        for name, simple in self.classes_like(r"clients\.consumer\.(?!ConsumerPartition)\w+Assignor"):
            result = self.online("consume", "--command-property", f"partition.assignment.strategy={name}")
            yield from self.judge(CLIENT, f"partition.assignment.strategy={simple}", result)
        for name in self.properties_of("org.apache.kafka.tools.LineMessageReader"):
            yield from self.judge("produce", name, self.online("produce", "--reader-property", f"{name}=true"))
        for name in self.properties_of("org.apache.kafka.tools.consumer.DefaultMessageFormatter"):
            value = "org.apache.kafka.common.serialization.StringDeserializer" if name.endswith("deserializer") else "true"
            for each in [name, f"{name}.encoding"] if name.endswith("deserializer") else [name]:
                yield from self.judge("consume", each, self.online("consume", "--formatter-property", f"{each}={value}"))

    def values(self) -> Iterator[str]:
        for name, simple in self.classes_like(r"tools\.[\w.]*\.(?!CoordinatorRecord)\w+MessageFormatter"):
            yield from self.judge("consume", f"--formatter {simple}", self.online("consume", "--formatter", name))
        for name, simple in self.classes_like(r"common\.serialization\.\w+Deserializer"):
            yield from self.judge("consume", simple, self.online("consume", "--value-deserializer", name))
        for name, simple in self.classes_like(r"tools\.api\.\w+Decoder"):
            yield from self.judge("dump-log", simple, self.tools.ours(["dump-log", "--files", "none", "--value-decoder-class", name]))
        for name, simple in self.classes_like(r"tools\.\w+MessageReader"):
            yield from self.judge("produce", simple, self.online("produce", "--line-reader", name))
        for name in [*self.tools.names["entity types"], "broker-loggers"]:
            yield from self.judge("configs", f"--entity-type {name}", self.online("configs", "--entity-type", name, "--entity-name", "1"))
        for name in self.tools.names["shell"]:
            yield from self.judge("metadata", name, self.tools.ours(["metadata", "--directory", str(self.node.home / "a"), name]))
        for name, highest in re.findall(r"^(\S+)=(\d+)$", self.tools.kafka(["storage", "version-mapping"]).out, re.MULTILINE):
            for level in range(name == "kraft.version", int(highest) + 1):
                result = self.format("--feature", f"{name}={level}")
                yield from self.judge("storage", f"--feature {name}={level}", result)
                if result.exit == 1:
                    yield f"storage: --feature {name}={level} fails: {result.err}"

    def problems(self) -> Iterator[str]:
        assert self.tools.ours(["topics", "--bootstrap-server", self.node.server, "--create", "--topic", "names"]).exit == 0
        for tool in MAINS:
            yield from self.options([tool])
        yield from self.properties()
        yield from self.values()
        for tool, name in self.listed.keys() - self.used:
            yield f"{tool}: {name} is listed, but Kafka's jars have no such name"
        print(f"{self.count} names from Kafka's jars; the list has {len(self.listed)} entries")
