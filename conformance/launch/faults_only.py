#!/usr/bin/env python3
"""An adapter that only injects faults, into the nodes of `highwater cluster`. See specs/launch.md.

highwater conformance --target 'exec:conformance/launch/faults_only.py highwater'
"""

import json
import subprocess
import sys
import tempfile
import time
from typing import Any

HIGHWATER = sys.argv[1] if len(sys.argv) > 1 else "highwater"
CAPABILITIES = ["cluster", "kafka-protocol", "processes", "graceful-stop", "pauses", "eligible-leaders"]
SETTINGS = {
    "auto.create.topics.enable": "false",
    "auto.leader.rebalance.enable": "false",
    "broker.session.timeout.ms": "1500",
    "broker.heartbeat.interval.ms": "200",
    "replica.lag.time.max.ms": "1500",
    "replica.fetch.wait.max.ms": "250",
}


class Cluster:
    def __init__(self, nodes: int, settings: dict[str, str]) -> None:
        self.home = tempfile.TemporaryDirectory()
        command = [HIGHWATER, "cluster", "--nodes", str(nodes), "--dir", self.home.name]
        for key, value in (SETTINGS | settings).items():
            command += ["--property", f"{key}={value}"]
        self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE)
        # The command prints a line for each broker that is serving.
        assert self.process.stdout
        if not all(self.process.stdout.readline() for _ in range(nodes)):
            raise RuntimeError("highwater cluster ended")

    def brokers(self) -> list[str]:
        with open(f"{self.home.name}/cluster.json", encoding="utf-8") as file:
            return [f"127.0.0.1:{node['broker']['client']}" for node in json.load(file)["nodes"]]

    def inject(self, fault: str, node: str) -> None:
        command = [HIGHWATER, "cluster", fault, node.removeprefix("n"), "--dir", self.home.name]
        # A killed node cannot start before its process has ended.
        while "Try again" in (done := subprocess.run(command, capture_output=True, text=True, check=False)).stderr:
            time.sleep(0.02)
        if done.returncode:
            raise RuntimeError(done.stderr)

    def close(self) -> None:
        self.process.kill()
        self.process.wait()
        self.home.cleanup()


def main() -> None:
    cluster = None
    for line in sys.stdin:
        request = json.loads(line)
        act = request["do"]
        answer: dict[str, Any] = {"ok": None}
        try:
            if act == "hello":
                answer = {"ok": {"version": 1, "name": "faults-only", "capabilities": CAPABILITIES}}
            elif act in ("build", "bye"):
                if cluster:
                    cluster.close()
                cluster = Cluster(len(request["cluster"]), request.get("config", {})) if act == "build" else None
            elif cluster and act == "brokers":
                answer = {"ok": cluster.brokers()}
            elif cluster and act in ("kill", "stop", "start", "pause", "resume"):
                cluster.inject(act, request["node"])
            else:
                answer = {"error": {"kind": "unsupported", "message": act}}
        except (OSError, RuntimeError) as error:
            answer = {"error": {"kind": "broken", "message": str(error)}}
        print(json.dumps({"id": request["id"], **answer}), flush=True)
        if act == "bye":
            return


if __name__ == "__main__":
    main()
