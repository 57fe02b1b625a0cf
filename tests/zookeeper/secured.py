"""TLS and digest SASL with other people's clients, beside a real ZooKeeper.

    secured.py WORK LIB HIGHWATER [PART…]    LIB: ZooKeeper's jars; PART: kazoo, mixed or broker
"""

import os
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

from ensemble import QUICK_JAVA, Ensemble, wait

sys.path.append(str(Path(__file__).resolve().parents[1]))
from ports import free_ports

# Every password begins with this, so that one search finds any of them in a log.
SECRET = "hunter2"
SECTIONS = {
    "Server": f'user_ann="{SECRET}" user_bob="{SECRET}é" user_root="{SECRET}" user_super="{SECRET}"',
    "QuorumServer": f'user_peer="{SECRET}"',
    "QuorumLearner": f'username="peer" password="{SECRET}"',
    "Client": f'username="ann" password="{SECRET}"',
    "Bob": f'username="bob" password="{SECRET}é"',
    "Wrong": f'username="ann" password="{SECRET}x"',
    **{name: f'username="{name.lower()}" password="{SECRET}"' for name in ("Ann", "Root", "Super", "Unknown")},
}
LOGBACK = """<configuration>
<appender name="a" class="ch.qos.logback.core.ConsoleAppender"><encoder><pattern>%m%n</pattern></encoder></appender>
<root level="WARN"><appender-ref ref="a"/></root></configuration>"""
CAUSES = ("a wrong password", "an unknown user", "not signed by", "no certificates", "plaintext to a port", "TLS to a plaintext port")


def run(*command: str | Path, code: int = 0, environment: dict[str, str] | None = None) -> str:
    done = subprocess.run(command, env=os.environ | (environment or {}), capture_output=True, text=True, timeout=600, check=False)
    assert done.returncode == code, f"{command}: exit code {done.returncode}\n{done.stdout}{done.stderr}"
    return done.stdout + done.stderr


def kazoo(work: Path, highwater: str) -> None:
    """kazoo's harness runs `java FLAGS CLASS zoo.cfg`, so a script of that name starts our server."""
    (work / "java").write_text(f'#!/usr/bin/env bash\nSERVER_JVMFLAGS="$*" exec {shlex.quote(highwater)} coordination "${{@: -1}}"\n')
    (work / "java").chmod(0o755)
    environment = {"PATH": f"{work}:{os.environ['PATH']}", "ZOOKEEPER_VERSION": "3.9.5", "ZOOKEEPER_CLASSPATH": "none"}
    told = run(sys.executable, "-m", "pytest", "-qpno:cacheprovider", "--pyargs", "kazoo.tests.test_sasl", "-k", "Digest", environment=environment)
    assert "4 passed" in told, told
    print("kazoo:", *(line for line in told.splitlines() if " passed" in line))


def make_stores(work: Path) -> None:
    keytool = ["keytool", "-J-XX:TieredStopAtLevel=1", "-storepass", SECRET]
    for name, kind in (("node.p12", "PKCS12"), ("foreign.jks", "JKS")):
        subject = ["-dname", "CN=node,O=Test", "-ext", "san=ip:127.0.0.1"]
        run(*keytool, "-genkeypair", "-keyalg", "EC", "-keypass", SECRET, "-keystore", work / name, "-storetype", kind, *subject)
    run(*keytool, "-exportcert", "-rfc", "-keystore", work / "node.p12", "-file", work / "node.pem")
    (work / "password").write_text(f"{SECRET}\n")


def stores(work: Path, prefix: str) -> str:
    files = {"keyStore.location": "node.p12", "keyStore.passwordPath": "password", "trustStore.location": "node.pem"}
    return "".join(f"{prefix}{key}={work / name}\n" for key, name in files.items())


def mixed(work: Path, lib: str, highwater: str, jaas: str, enforces: bool) -> None:
    """Both servers must give the Java client and our shell the same answers. Server 2 leads."""
    kinds = ["zookeeper", "ours"] if enforces else ["ours", "zookeeper"]
    settings = (
        f"{stores(work, 'ssl.')}{stores(work, 'ssl.quorum.')}sslQuorum=true\nsuperUser=root\nsessionRequireClientSASLAuth={enforces}\n"
        "quorum.auth.enableSasl=true\nquorum.auth.learnerRequireSasl=true\nquorum.auth.serverRequireSasl=true\n"
        "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\n"
        "serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory\n"
    )
    (work / "logback.xml").write_text(LOGBACK)
    java = [*QUICK_JAVA, jaas, "-Dzookeeper.fips-mode=false", f"-Dlogback.configurationFile={work}/logback.xml"]
    command = ["env", f"SERVER_JVMFLAGS={jaas}", highwater, "coordination"]
    (work / "client.properties").write_text(f"zookeeper.client.secure=true\n{stores(work, 'zookeeper.ssl.')}")
    with Ensemble(work / kinds[1], kinds, command, lib, 5000, settings, java) as ensemble:
        secure = dict(enumerate(free_ports(2), 1))
        for server, port in secure.items():
            with (ensemble.work / f"{server}.cfg").open("a") as file:
                file.write(f"secureClientPort={port}\nsecureClientPortAddress=127.0.0.1\n")
        ensemble.start()
        ensemble.serving(180)
        ports = [f"{ensemble.client_ports[server]}:{port}" for server, port in secure.items()]
        lines = run(*java, "-cp", f"{lib}/*:{work}", "Secured", work, *ports).splitlines()
        first, second = ([line.partition(": ")[2] for line in lines if line.startswith(f"server {server}: ")] for server in secure)
        print(f"{kinds[1]} leads, SASL required: {enforces}", *first, sep="\n  ", flush=True)
        assert first == second, [pair for pair in zip(first, second, strict=True) if pair[0] != pair[1]]
        assert {"login Ann -> 300000", "login Bob -> NOAUTH"} <= set(first)
        for port in secure.values():
            shell = [highwater, "zk", "-server", f"127.0.0.1:{port}", "-timeout", "60000", "-client-configuration", f"{work}/client.properties", "whoami"]
            told = run(*shell, environment={"CLIENT_JVMFLAGS": jaas})
            assert "sasl: ann" in told and "x509: CN=node,O=Test" in told, told
            told = run(*shell, code=1, environment={"CLIENT_JVMFLAGS": f"{jaas} -Dzookeeper.sasl.clientconfig=Wrong"})
            assert "SASL authentication failed" in told, told
    log = (ensemble.work / f"{kinds.index('ours') + 1}.txt").read_text()
    assert SECRET not in log and all(cause in log for cause in CAUSES), log


def broker(work: Path, highwater: str, jaas: str) -> None:
    """A broker hosts a server that requires SASL, logs in to it, and protects its znodes."""
    port, listener = free_ports(2)
    hosted = [f"dataDir={work}/hosted", f"clientPort={port}", "sessionRequireClientSASLAuth=true", jaas.removeprefix("-D")]
    (work / "server.properties").write_text(
        f"broker.id=1\nlog.dirs={work}/logs\nlisteners=PLAINTEXT://127.0.0.1:{listener}\nzookeeper.connect=127.0.0.1:{port}\n"
        "zookeeper.set.acl=true\n" + "".join(f"highwater.coordination.{line}\n" for line in hosted)
    )
    command = [highwater, "broker", f"{work}/server.properties"]
    for flags in ("", f"{jaas} -Dzookeeper.sasl.clientconfig=Wrong"):
        assert "Client section" in run(*command, code=2, environment={"KAFKA_OPTS": flags})

    def acl(path: str) -> str:
        shell = ["env", f"CLIENT_JVMFLAGS={jaas}", highwater, "zk", "-server", f"127.0.0.1:{port}", "getAcl", path]
        return " ".join(subprocess.run(shell, capture_output=True, text=True, check=False).stdout.split())

    with subprocess.Popen(command, env=os.environ | {"KAFKA_OPTS": jaas}) as process:
        try:
            assert wait("a controller", lambda: acl("/controller"), 120) == "'sasl,'ann : cdrwa 'world,'anyone : r"
            assert acl("/config/users") == "'sasl,'ann : cdrwa"
        finally:
            process.kill()
    print("the broker's znodes are protected")


def main() -> None:
    directory, lib, highwater, *parts = sys.argv[1:]
    work, parts = Path(directory), parts or ["kazoo", "mixed", "broker"]
    shutil.rmtree(work, ignore_errors=True)
    work.mkdir(parents=True)
    module = "org.apache.zookeeper.server.auth.DigestLoginModule required"
    (work / "jaas.conf").write_text("".join(f"{name} {{ {module} {options}; }};\n" for name, options in SECTIONS.items()), "utf-8")
    jaas = f"-Djava.security.auth.login.config={work}/jaas.conf"
    if "kazoo" in parts:
        kazoo(work, highwater)
    if "mixed" in parts:
        make_stores(work)
        run("javac", "-J-XX:TieredStopAtLevel=1", "-cp", f"{lib}/*", "-d", work, Path(__file__).parent / "Secured.java")
        for enforces in (False, True):
            mixed(work, lib, highwater, jaas, enforces)
    if "broker" in parts:
        broker(work, highwater, jaas)


if __name__ == "__main__":
    main()
