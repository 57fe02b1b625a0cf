"""A proxy that makes a server differ from ZooKeeper as other implementations do: `unlike.py HOST PORT SERVER_PORT`.

It has no four-letter words, refuses auth, sends pings the zxid -1, and gives rejected writes no zxid of their own.
"""

import asyncio
import struct
import sys
from asyncio import StreamReader, StreamWriter
from collections.abc import Callable

WRITES = {1, 2, 5, 7, 15}
PING, AUTH = -2, -4
UNIMPLEMENTED = -6
FRAME_MAX = 1 << 24


async def relay(reader: StreamReader, writer: StreamWriter, edit: Callable[[bytes], bytes]) -> None:
    is_handshake = True
    try:
        while (size := int.from_bytes(await reader.readexactly(4), "big")) < FRAME_MAX:
            frame = await reader.readexactly(size)
            writer.write(size.to_bytes(4, "big") + (frame if is_handshake else edit(frame)))
            is_handshake = False
            await writer.drain()
    except (asyncio.IncompleteReadError, ConnectionError):
        pass
    finally:
        writer.close()


async def serve(from_client: StreamReader, to_client: StreamWriter) -> None:
    writes: set[int] = set()

    def note(request: bytes) -> bytes:
        xid, opcode = struct.unpack_from(">ii", request)
        if opcode in WRITES:
            writes.add(xid)
        return request

    def change(response: bytes) -> bytes:
        xid, zxid, error = struct.unpack_from(">iqi", response)
        if xid == AUTH:
            error = UNIMPLEMENTED
        elif xid == PING:
            zxid = -1
        elif xid in writes and error:
            zxid = 1
        return struct.pack(">iqi", xid, zxid, error) + response[16:]

    try:
        from_server, to_server = await asyncio.open_connection(sys.argv[1], int(sys.argv[3]))
    except ConnectionError:
        to_client.close()
        return
    await asyncio.gather(relay(from_client, to_server, note), relay(from_server, to_client, change))


async def main() -> None:
    server = await asyncio.start_server(serve, sys.argv[1], int(sys.argv[2]))
    await server.serve_forever()


asyncio.run(main())
