"""Record batches: built from a description, which may ask for a wrong header, and parsed for comparison."""

import io
import struct
from collections.abc import Callable

# These are installed only in the test's own environment.
from crc32c import crc32c  # type: ignore[import-not-found, import-untyped, unused-ignore]
from kafka import codec  # type: ignore[import-not-found, import-untyped, unused-ignore]

from protocol import Message, read_varint, varint

COMPRESS: list[Callable[[bytes], bytes]] = [bytes, codec.gzip_encode, codec.snappy_encode, codec.lz4_encode, codec.zstd_encode]
DECOMPRESS: list[Callable[[bytes], bytes]] = [bytes, codec.gzip_decode, codec.snappy_decode, codec.lz4_decode, codec.zstd_decode]
PREFIX = struct.Struct(">qiibI")
HEADER = struct.Struct(">hiqqqhii")
LOG_APPEND_TIME, TRANSACTIONAL, CONTROL = 8, 16, 32
FLAWS = ["no max timestamp", "low max timestamp", "high max timestamp", "base offset", "leader epoch", "count too high"]
FLAWS += ["checksum", "cut short", "two batches", "trailing bytes", "control"]
# Only one of the brokers may store a batch with these flaws, which ends the sequence.
RARE_FLAWS = ["offset gap", "log append time"]


def signed(value: int) -> bytes:
    return varint(value << 1 ^ value >> 63)


def sized(text: str | int | None) -> bytes:
    """A key or value. A number stands for that many bytes."""
    if text is None:
        return signed(-1)
    data = b"v" * text if isinstance(text, int) else text.encode()
    return signed(len(data)) + data


def build(batch: Message) -> bytes:
    flaw, records = batch.get("Flaw", ""), batch["Entries"]
    times = [record["Timestamp"] for record in records] or [-1]
    data = b""
    for index, record in enumerate(records):
        headers = record.get("Headers", [])
        body = b"\0" + signed(record["Timestamp"] - times[0]) + signed(index * 2 if flaw == "offset gap" else index)
        body += sized(record["Key"]) + sized(record["Value"]) + signed(len(headers))
        body += b"".join(sized(header["Key"]) + sized(header["Value"]) for header in headers)
        data += signed(len(body)) + body
    newest = {"no max timestamp": -1, "low max timestamp": min(times), "high max timestamp": max(times) + 7}.get(flaw, max(times))
    attributes = batch["Codec"] | {"control": CONTROL, "log append time": LOG_APPEND_TIME}.get(flaw, 0) | TRANSACTIONAL * batch.get("Transactional", False)
    count = len(records) + (flaw == "count too high")
    producer = [batch.get(name, -1) for name in ("ProducerId", "ProducerEpoch", "Sequence")]
    rest = HEADER.pack(attributes, count - 1, times[0], newest, *producer, count) + COMPRESS[batch["Codec"]](data)
    base, epoch = 5 if flaw == "base offset" else 0, 7 if flaw == "leader epoch" else -1
    whole = PREFIX.pack(base, len(rest) + 9, epoch, 2, crc32c(rest) ^ (flaw == "checksum")) + rest
    return {"cut short": whole[:-1], "two batches": whole * 2, "trailing bytes": whole + b"\0\0\0"}.get(flaw, whole)


def read_signed(source: io.BytesIO) -> int:
    value = read_varint(source)
    return value >> 1 ^ -(value & 1)


def read_text(source: io.BytesIO) -> str | None:
    length = read_signed(source)
    return None if length < 0 else source.read(length).decode(errors="replace")


def checksum_of(content: bytes, is_control: bool) -> Message:
    # Leave out the coordinator's epoch, which is a leader epoch.
    content = content[:-5] if is_control else content
    return {"Content": f"{len(content)} bytes, checksum {crc32c(content)}"}


def fields_of(content: bytes, is_control: bool) -> Message:
    source = io.BytesIO(content)
    key, value = read_text(source), read_text(source)
    headers = [{"Key": read_text(source), "Value": read_text(source)} for _ in range(read_signed(source))]
    return {"Key": key} if is_control else {"Key": key, "Value": value, "Headers": headers}


def parse(data: bytes, describe: Callable[[bytes, bool], Message] = checksum_of) -> list[Message]:
    """The whole batches in `data`, as a consumer sees them. Consumers discard a partial batch at the end, and so does this."""
    batches = []
    while len(data) >= PREFIX.size:
        base, length, epoch, magic, checksum = PREFIX.unpack_from(data)
        if len(data) < length + 12:
            break
        rest, data = data[PREFIX.size : length + 12], data[length + 12 :]
        attributes, last, first_time, newest, producer_id, producer_epoch, sequence, count = HEADER.unpack_from(rest)
        source = io.BytesIO(DECOMPRESS[attributes & 7](rest[HEADER.size :]))
        entries = []
        while source.tell() < len(source.getbuffer()):
            record = io.BytesIO(source.read(read_signed(source))[1:])
            time, offset, content = first_time + read_signed(record), base + read_signed(record), record.read()
            entries.append({
                "Offset": offset,
                "Timestamp": newest if attributes & LOG_APPEND_TIME else time,
                **describe(content, bool(attributes & CONTROL)),
            })
        batches.append({
            "Offset": base, "LastOffset": base + last, "LeaderEpoch": epoch, "Magic": magic, "Valid": checksum == crc32c(rest),
            "Attributes": attributes, "Timestamp": newest, "Count": count, "Entries": entries,
            "ProducerId": producer_id, "ProducerEpoch": producer_epoch, "Sequence": sequence,
        })
    return batches
