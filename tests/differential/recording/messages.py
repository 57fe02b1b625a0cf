"""Converts between messages on the wire and in a recording, where names and generated ids are placeholders."""

import io
import struct
from collections.abc import Callable
from typing import Any

import batches
from protocol import Field, Message, Reader, Schemas, Writer

OWN, SHARED, BROKER = "{own}", "{shared}", "$broker"
NO_ID, UNKNOWN_ID = "00" * 16, "07" * 16
# Records are from 2100, so nothing expires. Earlier timestamps come from a broker's clock.
FIRST_TIME = 4_102_444_800_000
# Brokers allocate smaller producer ids than those that sequences make up.
OWN_PRODUCER = 1 << 40

# Fields of bytes that hold a message of the consumer protocol.
EMBEDDED = dict.fromkeys(["Metadata", "MemberMetadata"], "ConsumerProtocolSubscription")
EMBEDDED |= dict.fromkeys(["Assignment", "MemberAssignment"], "ConsumerProtocolAssignment")
EMBEDDED_VERSIONS = range(4)

BROKERS = {"LeaderId", "ReplicaNodes", "IsrNodes"}

Convert = Callable[[Field, Any], Any]


def mapped(fields: list[Field], body: Message, convert: Convert) -> Message:
    """The fields of this version, with each primitive converted."""

    def one(field: Field, value: Any) -> Any:
        if value is None:
            return None
        return mapped(field.kind, value, convert) if isinstance(field.kind, list) else convert(field, value)

    present = [(field, body[field.name]) for field in fields if field.name in body]
    return {field.name: [one(field, item) for item in value] if field.array and value is not None else one(field, value) for field, value in present}


def layout(fields: list[Field]) -> list[Message]:
    """What the suite needs to encode and decode these fields."""

    def one(field: Field) -> Message:
        kind = layout(field.kind) if isinstance(field.kind, list) else field.kind
        default = field.default.hex() if isinstance(field.default, bytes) else field.default
        embeds = EMBEDDED.get(field.name) if kind == "bytes" else None
        return vars(field) | {"kind": kind, "default": default, "embeds": embeds}

    return [one(field) for field in fields]


class Placeholders:
    """What they stand for in one run of a sequence."""

    def __init__(self, schemas: Schemas, own: str, shared: str, known: dict[str, Any]) -> None:
        self.schemas, self.own, self.shared = schemas, own, shared
        self.values: dict[str, Any] = {BROKER: 1} | known

    def concrete(self, field: Field, value: Any) -> Any:
        if isinstance(value, str) and value in self.values:
            return self.values[value]
        if field.kind == "records":
            return batches.build(value | {"ProducerId": self.values.get(value["ProducerId"], value["ProducerId"])})
        if isinstance(value, dict):
            fields = self.schemas.fields(EMBEDDED[field.name], value["Version"])
            return struct.pack(">h", value["Version"]) + Writer(False, None).value(fields, mapped(fields, value, self.concrete))
        if field.kind in ("uuid", "bytes"):
            return bytes.fromhex(value)
        return value.replace(OWN, self.own).replace(SHARED, self.shared) if isinstance(value, str) else value

    def variable(self, kind: str, value: Any) -> str:
        names = [name for name in self.values if name.startswith(f"${kind}")]
        name = next((name for name in names if self.values[name] == value), f"${kind}{len(names) + 1}")
        self.values[name] = value
        return name

    def producer(self, value: int) -> str | int:
        return self.variable("producer", value) if 0 <= value < OWN_PRODUCER else value

    def abstract(self, field: Field, value: Any) -> Any:
        match field.kind:
            case "records":
                return [batch | {"ProducerId": self.producer(batch["ProducerId"])} for batch in batches.parse(value, batches.fields_of)]
            case "uuid":
                return value.hex() if value.hex() in (NO_ID, UNKNOWN_ID) else self.variable("topic", value)
            case "bytes" if field.name in EMBEDDED and len(value) > 2:
                version = int.from_bytes(value[:2])
                fields = self.schemas.fields(EMBEDDED[field.name], version)
                return {"Version": version} | mapped(fields, Reader(False, io.BytesIO(value[2:])).value(fields), self.abstract)
            case "bytes":
                return value.hex()
            # The ids that sequences make up begin with a tilde.
            case "string" if field.name in ("MemberId", "Leader") and value and not value.startswith("~"):
                return self.variable("member", value)
            case "string":
                return value.replace(self.own, OWN).replace(self.shared, SHARED)
        if field.name == "ProducerId":
            return self.producer(value)
        return BROKER if field.name in BROKERS and value == self.values[BROKER] else value
