#!/usr/bin/env python3
"""Reserves loopback TCP ports for test servers by holding the UDP port of the same number, as reference/ports does.

From a shell, `tests/ports.py COUNT $$` prints the ports and keeps them reserved until that shell exits.
"""

import errno
import os
import random
import select
import socket
import sys

PORTS = range(20_000, 32_000)
reservations: list[socket.socket] = []


def try_reserve(port: int) -> bool:
    held = socket.socket(type=socket.SOCK_DGRAM)
    try:
        held.bind(("127.0.0.1", port))
        with socket.socket() as probe:
            probe.bind(("127.0.0.1", port))
    except OSError as error:
        held.close()
        if error.errno != errno.EADDRINUSE:
            raise
        return False
    reservations.append(held)
    return True


def free_ports(count: int) -> list[int]:
    """Ports that stay reserved until this process exits."""
    found: list[int] = []
    for port in random.SystemRandom().sample(PORTS, len(PORTS)):
        if len(found) == count:
            return found
        if try_reserve(port):
            found.append(port)
    raise OSError(f"found no {count} free ports on 127.0.0.1 from {PORTS[0]} to {PORTS[-1]}")


def main() -> None:
    count, shell = map(int, sys.argv[1:])
    exited = os.pidfd_open(shell)
    print(*free_ports(count), flush=True)
    if os.fork() == 0:
        # The shell reads until the output is closed.
        os.close(sys.stdout.fileno())
        select.select([exited], [], [])


if __name__ == "__main__":
    main()
