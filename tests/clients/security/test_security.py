"""Real clients on three nodes with TLS, SASL and an authorizer. `.ci/security` runs this, in namespaces that end all processes.

Only `alice` and `node` may do anything, so a client that succeeds got the right principal.
"""

import json
import os
import random
import shlex
import shutil
import socket
import subprocess
import time
from collections.abc import Callable, Iterator
from dataclasses import asdict, dataclass
from pathlib import Path

import confluent_kafka
import pytest
from credentials import KEYSTORES, SECRET, SUBJECT, TRUSTSTORES, make_stores, run, serve_issuer, store, token

HIGHWATER = shlex.quote(os.environ["HIGHWATER"])
TOKENS = serve_issuer("http")
JAVA = shlex.join(["java", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", os.environ["KAFKA_LIB"] + "/*",
                   f"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={TOKENS}"])
PACKAGE = "org.apache.kafka.common.security"
MODULES = {"PLAIN": "plain.Plain", "SCRAM-SHA-256": "scram.Scram", "SCRAM-SHA-512": "scram.Scram", "OAUTHBEARER": "oauthbearer.OAuthBearer"}
# A node's id is added to these.
PORTS = {"SSL": 9100, "SASL_SSL": 9200, "SASL_PLAINTEXT": 9300, "CONTROLLER": 9400}
SESSION_S = 15


def jaas(mechanism: str, **options: str) -> str:
    return f"{PACKAGE}.{MODULES[mechanism]}LoginModule required " + " ".join(f'{key}="{value}"' for key, value in options.items()) + ";"


def write(name: str, settings: dict[str, str]) -> str:
    Path(name).write_text("".join(f"{key}={value}\n" for key, value in settings.items()).replace("\\", "\\\\"))
    return name


def logs() -> str:
    return "".join(Path(f"{node}.log").read_text() for node in (1, 2, 3))


def until(is_so: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 300
    while not is_so():
        assert time.monotonic() < deadline, logs()[-3000:]
        time.sleep(0.2)


def start(node: int, command: str, own: dict[str, str], key_set: str) -> subprocess.Popen[bytes]:
    """Brokers reach each other with SCRAM, and the controllers with PLAIN and a certificate."""
    names = list(PORTS)[: 4 if node <= 3 else 3]
    settings = {
        "process.roles": "broker" + ",controller" * (node <= 3), "node.id": str(node), "log.dirs": f"data-{node}",
        "controller.quorum.voters": ",".join(f"{voter}@127.0.0.1:{PORTS['CONTROLLER'] + voter}" for voter in (1, 2, 3)),
        "controller.quorum.fetch.timeout.ms": "20000", "broker.session.timeout.ms": "30000", "log.cleaner.dedupe.buffer.size": "8388608",
        "offsets.topic.num.partitions": "1",
        "listeners": ",".join(f"{name}://127.0.0.1:{PORTS[name] + node}" for name in names),
        "listener.security.protocol.map": "SSL:SSL,SASL_SSL:SASL_SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_SSL",
        "controller.listener.names": "CONTROLLER", "security.inter.broker.protocol": "SASL_SSL",
        "sasl.mechanism.inter.broker.protocol": "SCRAM-SHA-512", "sasl.mechanism.controller.protocol": "PLAIN",
        "sasl.enabled.mechanisms": ",".join(MODULES), "connections.max.reauth.ms": str(SESSION_S * 1000),
        "listener.name.ssl.ssl.client.auth": "required", "listener.name.controller.ssl.client.auth": "required",
        "ssl.principal.mapping.rules": "RULE:^CN=(node)$/$1/,DEFAULT",
        "sasl.oauthbearer.jwks.endpoint.url": key_set, "sasl.oauthbearer.expected.audience": "kafka", "sasl.oauthbearer.expected.issuer": "test",
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": f"User:node;User:alice;User:{SUBJECT}",
        **own,
    }
    for prefix in (f"listener.name.{name.lower()}" for name in list(PORTS)[1:]):
        for mechanism in list(MODULES)[:3]:
            settings[f"{prefix}.{mechanism.lower()}.sasl.jaas.config"] = jaas(mechanism, username="node", password=SECRET, user_node=SECRET, user_alice=SECRET)
        settings[f"{prefix}.oauthbearer.sasl.jaas.config"] = jaas("OAUTHBEARER", unsecuredLoginStringClaim_sub="unused", **store("truststore", "ca.crt"))
        settings[f"{prefix}.oauthbearer.sasl.server.callback.handler.class"] = f"{PACKAGE}.oauthbearer.OAuthBearerValidatorCallbackHandler"
    users = " ".join(f"--add-scram SCRAM-SHA-{bits}=[name={name},password={SECRET}]" for bits in (256, 512) for name in ("alice", "node"))
    file = write(f"{node}.properties", settings)
    run(f"{HIGHWATER} storage format -t dGVzdHRlc3R0ZXN0dGVzdA -c {file} {users}")
    with open(f"{node}.log", "wb") as log:
        return subprocess.Popen([*shlex.split(command), file], stdin=subprocess.DEVNULL, stdout=log, stderr=log)


@dataclass
class Login:
    protocol: str = "SASL_SSL"
    mechanism: str = ""
    secret: str = SECRET
    keystore: str = ""
    truststore: str = "ca.crt"
    # How long to keep producing.
    seconds: int = 0
    node: int = 1

    def address(self) -> str:
        return f"127.0.0.1:{PORTS[self.protocol] + self.node}"

    def common(self) -> dict[str, str]:
        settings = {"bootstrap.servers": self.address(), "security.protocol": self.protocol, "sasl.oauthbearer.token.endpoint.url": TOKENS}
        return settings | ({"sasl.mechanism": self.mechanism} if self.mechanism else {})

    def file(self, name: str = "client.properties") -> str:
        settings = self.common() | store("truststore", self.truststore) | (store("keystore", self.keystore) if self.keystore else {})
        if self.mechanism:
            settings["sasl.jaas.config"] = jaas(self.mechanism, username="alice", password=self.secret, clientId="alice", clientSecret=self.secret)
        if self.mechanism == "OAUTHBEARER":
            settings["sasl.login.callback.handler.class"] = f"{PACKAGE}.oauthbearer.OAuthBearerLoginCallbackHandler"
        return write(name, settings)

    def tool(self, line: str, text: str = "", program: str = HIGHWATER) -> str:
        """The output, or the error."""
        command = shlex.split(f"{program} {line} --bootstrap-server {self.address()} --command-config {self.file()}")
        done = subprocess.run(command, input=text, capture_output=True, text=True, timeout=300, check=False)
        assert SECRET not in done.stdout + done.stderr and done.returncode in (0, 1, 2), done
        return f"failed: {done.stderr}" if done.returncode else done.stdout.strip()


ADMIN = Login("SSL", keystore="alice.pem")
GOOD = [ADMIN, *(Login(protocol, mechanism) for protocol in ("SASL_SSL", "SASL_PLAINTEXT") for mechanism in MODULES)]
WRONG = [Login(mechanism=mechanism, secret=SECRET + "x") for mechanism in MODULES]


@pytest.fixture(scope="module", autouse=True)
def cluster() -> Iterator[None]:
    make_stores()
    key_set = serve_issuer("https")
    stores = zip((1, 2, 3), ("node.p12", "node.jks", "node.pem"), ("trust.p12", "trust.jks", "ca.crt"), strict=True)
    nodes = [start(node, f"{HIGHWATER} broker", store("keystore", own) | store("truststore", trusted), key_set) for node, own, trusted in stores]
    until(lambda: logs().count(" serves ") == 3 or any(node.poll() for node in nodes))
    assert "Created" in ADMIN.tool("topics --create --topic secure --replication-factor 3 --config min.insync.replicas=3"), logs()
    yield
    assert not any(node.poll() for node in nodes)
    for unwanted in (SECRET, "eyJ", "session expired"):
        assert unwanted not in logs()


def with_ours(login: Login, topic: str = "secure") -> str:
    return login.tool(f"produce --topic {topic}", "ok\n") or login.tool(f"consume --topic {topic} --partition 0 --offset 0 --max-messages 1")


def with_librdkafka(login: Login) -> str:
    errors: list[object] = []
    settings = login.common() | {"ssl.ca.location": "ca.crt", "sasl.username": "alice", "sasl.password": login.secret}
    if login.mechanism == "OAUTHBEARER":
        settings |= {"sasl.oauthbearer.method": "oidc", "sasl.oauthbearer.client.id": "alice", "sasl.oauthbearer.client.secret": login.secret}
    if login.keystore:
        settings |= {"ssl.key.location": login.keystore, "ssl.certificate.location": login.keystore}
    producer, sent = confluent_kafka.Producer({**settings, "error_cb": errors.append}), []
    for _ in range(1 + login.seconds * 10):
        producer.produce("secure", b"ok", on_delivery=lambda _, message: sent.append(message))
        until(lambda: not producer.flush(0.1) or bool(errors))
        time.sleep(0.1)
    if errors:
        return str(errors)
    consumer = confluent_kafka.Consumer({**settings, "group.id": "g", "enable.auto.commit": False})
    consumer.assign([confluent_kafka.TopicPartition("secure", 0, sent[-1].offset())])
    value: bytes = consumer.poll(60).value()
    consumer.close()
    return value.decode()


def outcomes(client: str, logins: list[Login]) -> list[str]:
    if client in ("ours", "librdkafka"):
        return [with_ours(login) if client == "ours" else with_librdkafka(login) for login in logins]
    if client == "java":
        command = f"{JAVA} -Dlog4j2.level=OFF {shlex.quote(str(Path(__file__).with_name('RoundTrip.java')))}"
        lines = [f"{login.file(f'client-{number}')} {login.seconds}" for number, login in enumerate(logins)]
    else:
        command = f"../go-clients {client}"
        lines = [json.dumps(asdict(login) | {"address": login.address()} | ({"secret": token(login.secret == SECRET)} if "OAUTH" in login.mechanism else {}))
                 for login in logins]
    return run(command, "\n".join(lines).encode()).decode().splitlines()


def test_each_refusal_is_one_line_with_its_cause() -> None:
    for login, cause in zip(WRONG, ['wrong password for "alice"'] * 3 + ["not signed by a key"], strict=True):
        before = logs().count(cause)
        assert cause not in login.tool("topics --list")
        wait_for_count(cause, before + 1)
    for keystore, cause in [("foreign.pem", "not signed by one in the trust store"), ("expired.pem", "Expired"), ("", "no certificates")]:
        before = logs().count(cause)
        assert "failed" in Login("SSL", keystore=keystore).tool("topics --list")
        wait_for_count(cause, before + 1)
    metadata = bytes.fromhex("0000000e 0003 0001 00000000 ffff ffffffff")
    for listener, sent, cause in [("SSL", metadata, "plaintext where TLS"), ("SASL_PLAINTEXT", b"\x16\x03\x01\x02\x00", "has no TLS"),
                                  ("SASL_PLAINTEXT", metadata, "Metadata before SASL")]:
        with socket.create_connection(("127.0.0.1", PORTS[listener] + 1), 60) as connection:
            connection.sendall(sent)
            wait_for_count(cause, 1)


def wait_for_count(text: str, count: int) -> None:
    until(lambda: logs().count(text) >= count)
    assert logs().count(text) == count


@pytest.mark.parametrize("client", ["ours", "java", "librdkafka", "franz-go", "sarama"])
def test_client_uses_each_mechanism_and_outlives_a_session(client: str) -> None:
    good = [*GOOD, Login(mechanism="SCRAM-SHA-256", seconds=SESSION_S + 2)]
    found = outcomes(client, good + WRONG)
    assert found[: len(good)] == ["ok"] * len(good)
    for login, error in zip(WRONG, found[len(good) :], strict=True):
        assert ("invalid_token" if login.mechanism == "OAUTHBEARER" else "Invalid username or password") in error


@pytest.mark.parametrize("name", KEYSTORES + TRUSTSTORES)
def test_store_is_read_and_a_damaged_one_is_named(name: str) -> None:
    def listed(file: str) -> str:
        return (Login("SSL", keystore=file) if name in KEYSTORES else Login("SSL", keystore="alice.pem", truststore=file)).tool("topics --list")

    assert "secure" in listed(name)
    whole = Path(name).read_bytes()
    Path(f"cut-{name}").write_bytes(whole[: random.Random(name).randrange(len(whole) - 30)])
    assert f"cut-{name}: " in listed(f"cut-{name}")


def test_kafkas_tool_and_ours_manage_the_same_credentials() -> None:
    def kafka(line: str) -> str:
        return ADMIN.tool(line, program=f"{JAVA} kafka.admin.ConfigCommand")

    new = Login(mechanism="SCRAM-SHA-256", secret=SECRET + "new")
    changed = kafka(f"--alter --user alice --add-config SCRAM-SHA-256=[iterations=8192,password={new.secret}]")
    assert "secure" in new.tool("topics --list")
    assert kafka("--describe --user alice") == ADMIN.tool("configs --describe --user alice") != ""
    assert ADMIN.tool("configs --alter --user alice --delete-config SCRAM-SHA-256") == changed
    assert "Invalid username" in new.tool("topics --list")
    assert ADMIN.tool(f"configs --alter --user alice --add-config SCRAM-SHA-256=[password={SECRET}]") == changed
    assert "ssl.keystore.password=null" in ADMIN.tool("configs --describe --broker 1 --all")


def test_renewed_certificate_is_served_without_a_restart() -> None:
    shutil.copy("renewed.p12", "node.p12")
    assert Path("renewed.crt").read_bytes() in run(f"openssl s_client -connect {Login().address()}")


def test_kafka_joins_with_the_same_settings_and_serves_our_tools() -> None:
    kafka = start(4, f"{JAVA} kafka.Kafka", store("keystore", "node.jks") | store("truststore", "trust.jks"), TOKENS)
    until(lambda: bool(kafka.poll()) or "secure" in Login("SSL", keystore="alice.pem", node=4).tool("topics --list"))
    assert kafka.poll() is None, Path("4.log").read_text()
    for topic, replicas in [("led", "4:1"), ("followed", "1:4")]:
        assert "Created" in ADMIN.tool(f"topics --create --topic {topic} --replica-assignment {replicas} --config min.insync.replicas=2")
        assert [with_ours(login, topic) for login in GOOD] == ["ok"] * len(GOOD)
    kafka.kill()
