"""Three coordination servers for the benchmarks: ours or ZooKeeper's."""

import os
import shutil
import socket
import time
from pathlib import Path

from launched import Launched, toml

# The rest of the launch file, after [node]'s command.
NODE = """\
ports = ["client", "quorum", "election"]
files."data/myid" = "{{id}}"
# ZooKeeper ships with the level INFO. Without a file, logback would log every request at DEBUG.
files."logback.xml" = '''
<configuration>
<appender name="out" class="ch.qos.logback.core.ConsoleAppender"><encoder><pattern>%d %p %m%n</pattern></encoder></appender>
<root level="INFO"><appender-ref ref="out"/></root>
</configuration>
'''
files."zoo.cfg" = '''
dataDir={{data}}
clientPort={{port.client}}
clientPortAddress={{host}}
tickTime=2000
initLimit=20
syncLimit=6
maxClientCnxns=0
4lw.commands.whitelist=*
admin.enableServer=false
{{list.servers}}
'''

[lists.servers]
each = "server.{{id}}={{host}}:{{port.quorum}}:{{port.election}}"
separator = "\\n"
"""
WAIT_TIMEOUT_S = 60


class LaunchedEnsemble(Launched):
    """`kind` is "ours" or "zookeeper"; `ours` is `highwater coordination` with any flags. Empties `work` first."""

    def __init__(self, work: str, kind: str, ours: list[str], lib: str) -> None:
        # As zkServer.sh starts it.
        java = ["java", "-Xmx1000m", "-Dlogback.configurationFile={{dir}}/logback.xml", "-cp", f"{os.path.abspath(lib)}/*"]
        java += ["org.apache.zookeeper.server.quorum.QuorumPeerMain"]
        command = [*{"ours": ["{{highwater}}", *ours[1:]], "zookeeper": java}[kind], "{{dir}}/zoo.cfg"]
        shutil.rmtree(work, ignore_errors=True)
        super().__init__(ours[0], Path(work), f"protocol = 'zookeeper'\ncuts = []\n[node]\ncommand = {toml(command)}\n{NODE}", [])

    def word(self, server: int, word: str, timeout: float = 2) -> str:
        """Returns the response to a four-letter word, or an empty string if there is none."""
        try:
            with socket.create_connection(("127.0.0.1", self.ports[server]), timeout) as connection:
                connection.sendall(word.encode())
                return connection.makefile().read()
        except OSError:
            return ""

    def leader(self) -> int:
        """Waits until one server leads and all other running servers follow."""
        deadline = time.monotonic() + WAIT_TIMEOUT_S
        while time.monotonic() < deadline:
            answers = {server: self.word(server, "srvr") for server in self.pids}
            others = [server for server, answer in answers.items() if "Mode: follower" not in answer]
            if len(others) == 1 and "Mode: leader" in answers[others[0]]:
                return others[0]
            time.sleep(0.002)
        raise SystemExit(f"FAILED: the servers have no leader within {WAIT_TIMEOUT_S} s")
