"""Kafka's wire protocol, driven by the JSON schemas in Kafka's own jar, so that it shares no mistakes with Highwater's codec.

Messages are dictionaries with the schemas' field names. Unlike a client library, this can also write the irregular encodings that Kafka tolerates.
"""

import functools
import io
import json
import re
import socket
import struct
import zipfile
from dataclasses import dataclass
from pathlib import Path
from typing import Any

Message = dict[str, Any]

FORMATS = {"bool": "?", "int8": "b", "int16": "h", "uint16": "H", "int32": "i", "int64": "q", "float64": "d", "uuid": "16s"}
FIXED = {name: struct.Struct(">" + code) for name, code in FORMATS.items()}
QUIRKS = ["trailing bytes", "unknown tags", "null as -2", "null client id", "Latin-1 client id"]
TIMEOUT_SECONDS = 60
LOCALHOST = "127.0.0.1"


@dataclass
class Field:
    """A field in one version of a message. `kind` is a primitive's name or a structure's fields."""

    name: str
    kind: "str | list[Field]"
    array: bool
    nullable: bool
    tag: int | None
    default: Any


def version_range(text: str) -> range:
    if text == "none":
        return range(0)
    if text.endswith("+"):
        return range(int(text[:-1]), 1 << 15)
    low, _, high = text.partition("-")
    return range(int(low), int(high or low) + 1)


def default_of(spec: Message) -> Any:
    kind, text = spec["type"], str(spec.get("default", ""))
    if text == "null":
        return None
    if kind.startswith("[]"):
        return []
    if kind.startswith(("int", "uint", "float")):
        return int(text or "0", 0)
    return {"bool": text.lower() == "true", "string": text, "uuid": bytes(16), "bytes": b"", "records": None}.get(kind, {})


class Schemas:
    def __init__(self, lib: Path) -> None:
        self.jar = zipfile.ZipFile(next(lib.glob("kafka-clients-*.jar")))

    @functools.cache
    def spec(self, message: str) -> Message:
        spec: Message = json.loads(re.sub(r"(?m)^\s*//.*$", "", self.jar.read(f"common/message/{message}.json").decode()))
        return spec

    def is_flexible(self, api: str, version: int) -> bool:
        return version in version_range(self.spec(api + "Request")["flexibleVersions"])

    @functools.cache
    def names(self) -> dict[int, str]:
        """The names of the APIs, by key."""
        files = [found for path in self.jar.namelist() if (found := re.fullmatch(r"common/message/(\w+)Request\.json", path))]
        return {int(key): found[1] for found in files for key in re.findall(rb'"apiKey": *(\d+)', self.jar.read(found[0]))}

    @functools.cache
    def fields(self, message: str, version: int) -> list[Field]:
        common = {part["name"]: part["fields"] for part in self.spec(message).get("commonStructs", [])}

        def field(spec: Message) -> Field:
            kind = spec["type"].removeprefix("[]")
            inner = spec.get("fields") or common.get(kind)
            nullable = version in version_range(spec.get("nullableVersions", "none"))
            tag = int(spec["tag"]) if "tag" in spec else None
            return Field(spec["name"], present(inner) if inner else kind, kind != spec["type"], nullable, tag, default_of(spec))

        def present(specs: list[Message]) -> list[Field]:
            return [field(spec) for spec in specs if version in version_range(spec["versions"])]

        return present(self.spec(message)["fields"])


def varint(value: int) -> bytes:
    out = bytearray()
    while value >= 0x80:
        out.append(value & 0x7F | 0x80)
        value >>= 7
    out.append(value)
    return bytes(out)


def read_varint(source: io.BytesIO) -> int:
    value = shift = 0
    while (byte := source.read(1)[0]) >= 0x80:
        value |= (byte & 0x7F) << shift
        shift += 7
    return value | byte << shift


@dataclass
class Writer:
    flexible: bool
    quirk: str | None

    def length(self, value: Any, kind: str) -> bytes:
        if self.flexible:
            return varint(0 if value is None else len(value) + 1)
        null = -2 if self.quirk == "null as -2" else -1
        return FIXED[kind].pack(null if value is None else len(value))

    def value(self, kind: str | list[Field], value: Any) -> bytes:
        if isinstance(kind, list):
            parts = [self.field(field, value.get(field.name, field.default)) for field in kind if field.tag is None]
            if self.flexible:
                parts.append(b"\x01\x63\x02hi" if self.quirk == "unknown tags" else b"\0")
            return b"".join(parts)
        if kind in FIXED:
            return FIXED[kind].pack(value)
        if isinstance(value, str):
            # Lone surrogates stand for bytes that are not UTF-8.
            value = value.encode(errors="surrogateescape")
        return self.length(value, "int16" if kind == "string" else "int32") + (value or b"")

    def field(self, field: Field, value: Any) -> bytes:
        if field.array:
            return self.length(value, "int32") + b"".join([self.value(field.kind, item) for item in value or []])
        if field.nullable and isinstance(field.kind, list):
            null = b"\xfe" if self.quirk == "null as -2" else b"\xff"
            return null if value is None else b"\x01" + self.value(field.kind, value)
        return self.value(field.kind, value)


@dataclass
class Reader:
    flexible: bool
    source: io.BytesIO

    def length(self, kind: str) -> int:
        return read_varint(self.source) - 1 if self.flexible else self.value(kind)

    def value(self, kind: str | list[Field]) -> Any:
        if isinstance(kind, list):
            found = {field.name: self.field(field) for field in kind if field.tag is None}
            for _ in range(read_varint(self.source) if self.flexible else 0):
                tag, _size = read_varint(self.source), read_varint(self.source)
                (field,) = (field for field in kind if field.tag == tag)
                found[field.name] = self.field(field)
            return found
        if fixed := FIXED.get(kind):
            return fixed.unpack(self.source.read(fixed.size))[0]
        length = self.length("int16" if kind == "string" else "int32")
        if length < 0:
            return None
        data = self.source.read(length)
        return data.decode() if kind == "string" else data

    def field(self, field: Field) -> Any:
        if field.array:
            count = self.length("int32")
            return None if count < 0 else [self.value(field.kind) for _ in range(count)]
        if field.nullable and isinstance(field.kind, list) and self.value("int8") < 0:
            return None
        return self.value(field.kind)


class Connection:
    """A connection to a broker on loopback. Raises ConnectionError when the broker closes it."""

    def __init__(self, schemas: Schemas, port: int, source: str = LOCALHOST) -> None:
        self.schemas = schemas
        self.socket = socket.create_connection((LOCALHOST, port), TIMEOUT_SECONDS, None if source == LOCALHOST else (source, 0))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input = self.socket.makefile("rb")
        self.correlation = 0

    def close(self) -> None:
        self.input.close()
        self.socket.close()

    def read(self, length: int) -> bytes:
        data = self.input.read(length)
        if len(data) < length:
            raise ConnectionResetError("the broker closed the connection")
        return data

    def ask(self, api: str, version: int, body: Message, quirk: str | None = None) -> Message:
        self.send(api, version, body, quirk)
        return {} if api == "Produce" and body["Acks"] == 0 else self.receive(api, version)

    def send(self, api: str, version: int, body: Message, quirk: str | None = None) -> None:
        spec = self.schemas.spec(api + "Request")
        self.correlation += 1
        client = {"null client id": None, "Latin-1 client id": b"caf\xe9"}.get(quirk or "", b"differential")
        writer = Writer(self.schemas.is_flexible(api, version), quirk)
        frame = struct.pack(">hhi", spec["apiKey"], version, self.correlation) + Writer(False, quirk).value("string", client)
        frame += writer.value([], {}) + writer.value(self.schemas.fields(api + "Request", version), body)
        if quirk == "trailing bytes":
            frame += b"\x01\0\0"
        self.socket.sendall(struct.pack(">i", len(frame)) + frame)

    def receive(self, api: str, version: int) -> Message:
        reader = Reader(self.schemas.is_flexible(api, version), io.BytesIO(self.read(int.from_bytes(self.read(4)))))
        if reader.value("int32") != self.correlation:
            raise ValueError(f"{api} v{version}: the response belongs to another request")
        if api != "ApiVersions":
            reader.value([])
        response: Message = reader.value(self.schemas.fields(api + "Response", version))
        if reader.source.read():
            raise ValueError(f"{api} v{version}: the response has trailing bytes")
        return response
