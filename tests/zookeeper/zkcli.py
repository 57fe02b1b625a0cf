"""Compares `highwater zk` and `zoo.cfg` with ZooKeeper's jar: its lists of commands, options, words and keys, and what zkCli.sh prints."""

import difflib
import re
import subprocess
import sys
import tempfile
import zipfile
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from differential import WORDS
from ensemble import QUICK_JAVA, Ensemble, wait

HERE = Path(__file__).resolve().parent


def constants(jar: Path, classes: str) -> Iterator[str]:
    """The string literals of the classes whose paths match."""
    sizes = {3: 4, 4: 4, 5: 8, 6: 8, 7: 2, 8: 2, 9: 4, 10: 4, 11: 4, 12: 4, 15: 3, 16: 2, 17: 4, 18: 4}
    with zipfile.ZipFile(jar) as archive:
        for name in archive.namelist():
            if not re.fullmatch(rf"org/apache/zookeeper/(?:{classes})\.class", name):
                continue
            data, at, index = archive.read(name), 10, 1
            texts, literals = {}, []
            while index < int.from_bytes(data[8:10]):
                tag, number = data[at], int.from_bytes(data[at + 1 : at + 3])
                if tag == 1:
                    texts[index] = data[at + 3 : at + 3 + number].decode(errors="replace")
                if tag == 8:
                    literals.append(number)
                at += 3 + number if tag == 1 else 1 + sizes[tag]
                index += 2 if tag in (5, 6) else 1
            yield from (texts[literal] for literal in literals)


def run(*command: str, text: str = "") -> subprocess.CompletedProcess[str]:
    return subprocess.run(command, input=text, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=600, check=False)


def check_lists(highwater: str, java: list[str], jar: Path) -> Iterator[str]:
    """Nothing listens on the port that the shell is given, so none of this may connect."""
    zk = [highwater, "zk", "--server", "127.0.0.1:1"]
    listed = run(*java, str(HERE / "Lists.java"))
    listed.check_returncode()
    lines = [line.split() for line in listed.stdout.splitlines()]
    helps = {line[1]: run(*zk, line[1], "--help") for line in lines if line[0] == "command"}
    refused = {name for name, told in helps.items() if f"{name} is not supported: " in told.stdout}
    yield from (f"the command {name}: {told.stdout}" for name, told in helps.items() if told.returncode and name not in refused)
    options = [line[1:] for line in lines if line[0] == "option" and line[1] not in refused]
    for name, option, takes_value in options:
        found = re.search(rf"(?m)^ +-?{re.escape(option)}( <)?", helps[name].stdout)
        if not found or bool(found[1]) != (takes_value == "true"):
            yield f"the option {name} {option}"
    leading = {text for text in constants(jar, r"ZooKeeperMain\$MyCommandOptions") if re.fullmatch(r"-[\w-]+", text)}
    for option in leading:
        told = run(*zk, option, *(["1"] if option in ("-server", "-timeout", "-client-configuration") else []), "version")
        if told.returncode and f"{option} is not supported: " not in told.stdout:
            yield f"the option {option}: {told.stdout}"
    words = sorted(line[1] for line in lines if line[0] == "word")
    if words != sorted(WORDS):
        yield f"the differential test's words are not {words}"
    if min(len(helps), len(options), len(leading)) < 5:
        yield f"the jar's lists cannot be read: {listed.stdout}"
    print(f"{len(helps)} commands ({len(refused)} refused), {len(options) + len(leading)} options, {len(words)} words")


def check_keys(highwater: str, jar: Path, work: Path) -> Iterator[str]:
    properties = constants(jar, r"(?:server|audit|metrics|jmx)/.*")
    keys = {text for text in properties if re.fullmatch(r"(zookeeper|znode|jute|readonlymode)\.[\w.-]+", text)}
    keys |= {text for text in constants(jar, "server/quorum/QuorumPeerConfig") if re.fullmatch(r"[a-z]+[A-Z.][\w.]+", text)}
    keys = {(key + "x" if key.endswith(".") else key).removeprefix("zookeeper.") for key in keys}
    keys = {key for key in keys if not key.startswith("org.apache.")}
    # The errors show which keys do not take the value x.
    (work / "all.cfg").write_text("".join(f"{key}=x\n" for key in sorted(keys)))
    told = run(highwater, "coordination", str(work / "all.cfg")).stdout
    rest = "".join(f"{key}=x\n" for key in sorted(keys | {"no.such.key"}) if f" {key}: found" not in told)
    (work / "one.cfg").write_text(f"{rest}dataDir={work / 'all.cfg'}\nclientPort=0\n")
    # This one passes, so its warnings are printed. The server then fails, since dataDir is a file.
    told += run(highwater, "coordination", str(work / "one.cfg")).stdout
    unknown = [line for line in told.splitlines() if "unknown key" in line]
    if len(keys) < 100 or not any("no.such.key" in line for line in unknown):
        yield f"the keys cannot be checked: {told}"
    yield from (line for line in unknown if "no.such.key" not in line)
    print(f"{len(keys)} keys")


def comparable(text: str) -> list[str]:
    """Leaves out times, session ids, zkCli.sh's greeting and our explanations. Events come from another thread, so they go last."""
    text = re.sub(r"(?m)^highwater: /.*: the .*\n|^highwater: |^(Connecting to|Welcome to|JLine support).*\n", "", text)
    text = re.sub(r"(?<=time = )\w{3} \w{3} \d\d [\d:]{8} UTC \d{4}|(?<=ephemeralOwner = 0x)\w{14,}", "*", text)
    lines = [line for line in text.splitlines() if line not in ("", "WATCHER::") and " type:None " not in line]
    return [line for line in lines if not line.startswith("WatchedEvent")] + sorted(line for line in lines if line.startswith("WatchedEvent"))


def check_output(highwater: str, java: list[str], work: Path) -> Iterator[str]:
    """Each shell runs the same script on a new server of ours."""
    script = (HERE / "zkcli.txt").read_text()
    outputs = []
    for name, shell in [("zkCli", [*java, "org.apache.zookeeper.ZooKeeperMain"]), ("zk", [highwater, "zk"])]:
        server = Ensemble(work / name, ["ours"], [highwater, "coordination"], "", 10_000, "extendedTypesEnabled=true\n")
        server.start()
        try:
            wait("a server", partial(server.mode, 1), 120)
            told = run(*shell, "-server", f"127.0.0.1:{server.client_ports[1]}", "-timeout", "120000", "-waitforconnection", text=script)
        finally:
            server.stop()
        outputs.append(comparable(told.stdout))
    yield from difflib.unified_diff(outputs[0], outputs[1], "zkCli.sh", "highwater zk", lineterm="", n=2)
    if len(outputs[0]) < len(script.splitlines()):
        yield f"zkCli.sh printed only {outputs[0]}"
    print(f"{len(script.splitlines())} lines of script, {len(outputs[0])} of output")


def main() -> None:
    highwater, lib, parser = sys.argv[1:]
    jar = next(Path(lib).glob("zookeeper-[0-9]*.jar"))
    jars = [str(each) for each in Path(lib).glob("*.jar") if "logback" not in each.name]
    java = [*QUICK_JAVA, "-Duser.timezone=UTC", "-Dfile.encoding=UTF-8", "-cp", ":".join([*jars, f"{parser}/*"])]
    with tempfile.TemporaryDirectory() as directory:
        work = Path(directory)
        wrong = [*check_lists(highwater, java, jar), *check_keys(highwater, jar, work), *check_output(highwater, java, work)]
    if wrong:
        sys.exit("FAILED:\n" + "\n".join(wrong))


if __name__ == "__main__":
    main()
