"""Runs the two brokers as processes: one combined node each, on loopback, with the same settings."""

import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

from protocol import Connection, Message, Schemas

sys.path.append(str(Path(__file__).resolve().parents[1]))
from ports import free_ports

CLUSTER_ID = "ZGlmZmVyZW50aWFsLXRlcw"
PATIENCE_SECONDS = 180
NEVER_MS = 10**9

# Retention and compaction run on timers, so two brokers would never agree on when. They are off.
SETTINGS = f"""
process.roles=broker,controller
node.id=1
controller.listener.names=CONTROLLER
controller.quorum.election.timeout.ms=100
offsets.topic.replication.factor=1
offsets.topic.num.partitions=2
group.initial.rebalance.delay.ms=0
broker.heartbeat.interval.ms=100
log.retention.check.interval.ms={NEVER_MS}
log.roll.ms={10**13}
log.index.size.max.bytes=65536
log.segment.delete.delay.ms=1000
"""
KAFKA_SETTINGS = f"""
group.coordinator.rebalance.protocols=classic
group.coordinator.append.linger.ms=0
controller.quorum.append.linger.ms=0
log.initial.task.delay.ms={NEVER_MS}
metadata.log.max.snapshot.interval.ms=1000
log.cleaner.enable=false
num.io.threads=2
num.network.threads=1
"""


class BrokerFailure(Exception):
    """A broker exited, or never reached the expected state."""


class Broker:
    def __init__(self, name: str, schemas: Schemas, work: Path, ports: list[int], storage: list[str], serve: list[str], settings: str) -> None:
        self.name, self.schemas, self.storage, self.serve = name, schemas, storage, serve
        self.port, controller = ports
        self.data, self.properties, self.log = work / name, work / f"{name}.properties", work / f"{name}.log"
        self.settings = (
            f"{SETTINGS}{settings}log.dirs={self.data}\ncontroller.quorum.voters=1@127.0.0.1:{controller}\n"
            f"listeners=PLAINTEXT://127.0.0.1:{self.port},CONTROLLER://127.0.0.1:{controller}\n"
        )
        self.process: subprocess.Popen[bytes] | None = None
        self.connection: Connection | None = None

    def start(self, session_ms: int = 60_000) -> None:
        self.properties.write_text(f"{self.settings}broker.session.timeout.ms={session_ms}\n")
        with self.log.open("ab") as log:
            if not self.data.exists():
                command = [*self.storage, "format", "-t", CLUSTER_ID, "-c", str(self.properties)]
                if subprocess.run(command, stdout=log, stderr=log, check=False).returncode:
                    raise self.failure("could not format its directory")
            self.process = subprocess.Popen([*self.serve, str(self.properties)], stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def stop(self, kill: bool) -> None:
        self.disconnect()
        if self.process:
            self.process.kill() if kill else self.process.terminate()
            self.process.wait(PATIENCE_SECONDS)
            self.process = None

    def disconnect(self) -> None:
        if self.connection:
            self.connection.close()
            self.connection = None

    def failure(self, what: str) -> BrokerFailure:
        return BrokerFailure(f"{self.name} {what}. Its log ends with:\n{self.log.read_text(errors='replace')[-1000:]}")

    def ask(self, api: str, version: int, body: Message, quirk: str | None = None) -> Message:
        try:
            self.connection = self.connection or Connection(self.schemas, self.port)
            return self.connection.ask(api, version, body, quirk)
        except TimeoutError as error:
            self.disconnect()
            raise self.failure(f"did not answer {api} v{version}") from error
        except ConnectionError:
            self.disconnect()
            raise

    def wait_until(self, what: str, condition: Callable[[], object]) -> None:
        deadline, pause, last = time.monotonic() + PATIENCE_SECONDS, 0.001, ""
        while time.monotonic() < deadline:
            if self.process and self.process.poll() is not None:
                raise self.failure(f"exited with status {self.process.returncode}")
            try:
                if condition():
                    return
            except ConnectionError as error:
                last = f" ({error})"
            time.sleep(pause)
            pause = min(pause * 1.5, 0.1)
        raise self.failure(f"timed out before {what}{last}")


def both(schemas: Schemas, work: Path, lib: Path, highwater: Path) -> tuple[Broker, Broker]:
    """Kafka and Highwater, not started yet."""
    java = ["java", "-Xms256m", "-Xmx1g", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", f"{lib}/*"]
    ports = free_ports(4)
    return (
        Broker("kafka", schemas, work, ports[:2], [*java, "kafka.tools.StorageTool"], [*java, "kafka.Kafka"], KAFKA_SETTINGS),
        Broker("highwater", schemas, work, ports[2:], [str(highwater), "storage"], [str(highwater), "broker"], ""),
    )
