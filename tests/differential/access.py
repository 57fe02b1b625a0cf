"""Sequences for a cluster with an authorizer. Each source address has its own ACLs, and the nodes' address may do everything."""

import random
from collections.abc import Iterator
from dataclasses import replace

from advertised import BETWEEN_SERVERS
from coordinator_operations import CoordinatorGenerator
from layouts import Layout
from operations import Generator, Operation, Versions
from protocol import LOCALHOST, Message
from reassignment_operations import ALTER, ReassignmentGenerator
from values import GROUPS, TOPICS

TOPIC, GROUP, CLUSTER, TRANSACTIONAL_ID = 2, 3, 4, 5
ANY, MATCH, LITERAL, PREFIXED = 1, 2, 3, 4
ALL, CLUSTER_ACTION = 2, 9
DENY, ALLOW = 2, 3
OPERATIONS = {TOPIC: [3, 4, 5, 6, 7, 8, 10, 11], GROUP: [3, 6, 8, 10, 11], CLUSTER: [5, 6, 7, 8, 9, 10, 11, 12], TRANSACTIONAL_ID: [4, 8]}
NAMES = {TOPIC: [*TOPICS[:8], "u", "n"], GROUP: [*GROUPS[:2], "range", "uni"], TRANSACTIONAL_ID: ["old", "new"]}
DENIALS = {29, 30, 31, 53}
# These filter their answer, need nothing, or are refused to everyone.
NEVER_DENIED = {"ListGroups", "ListTransactions", "ApiVersions", "SaslHandshake", "SaslAuthenticate", "ShareGroupHeartbeat", "StreamsGroupHeartbeat"}


def acl(permission: int, kind: int, operation: int, name: str = "*", pattern: int = LITERAL) -> Message:
    name = "kafka-cluster" if kind == CLUSTER else name
    return {"ResourceType": kind, "ResourceName": name, "ResourcePatternType": pattern, "Operation": operation, "PermissionType": permission}


def mixture(seed: int) -> list[Message]:
    pick = random.Random(seed).choice
    kinds = [pick(list(NAMES)) for _ in range(40)]
    return [acl(pick([ALLOW, ALLOW, ALLOW, DENY]), kind, pick([ALL, pick(OPERATIONS[kind])]), pick([*NAMES[kind], "*"]), pick([LITERAL, PREFIXED])) for kind in kinds]


EVERYTHING = [acl(ALLOW, kind, ALL) for kind in OPERATIONS]
EACH = [(kind, operation) for kind, operations in OPERATIONS.items() for operation in operations]
# Nothing, each operation alone, all but each operation, and mixtures of patterns.
PROFILES = [[], *([acl(ALLOW, *one)] for one in EACH), *([*EVERYTHING, acl(DENY, *one)] for one in EACH), *map(mixture, range(8))]
HOSTS = {f"127.0.1.{number}": profile for number, profile in enumerate(PROFILES, 1)}


def grant() -> Operation:
    hosts = {LOCALHOST: EVERYTHING, **HOSTS}
    return Operation("CreateAcls", 3, {"Creations": [one | {"Principal": "User:ANONYMOUS", "Host": host} for host in hosts for one in hosts[host]]})


def filters(seed: int) -> Iterator[Operation]:
    """Adds, lists and removes ACLs of principals that never connect."""
    pick = random.Random(seed).choice
    for _ in range(150):
        names, principal = ["a", "ab", "abc", "*"], pick(["User:a", "Group:a", "a"])
        one = acl(pick([ALLOW, DENY]), pick([TOPIC, GROUP]), pick([ALL, 3]), pick(names), pick([LITERAL, PREFIXED])) | {"Principal": principal, "Host": pick(["*", "::1"])}
        wanted = {
            "ResourceTypeFilter": pick([ANY, TOPIC]), "ResourceNameFilter": pick([None, *names]), "PatternTypeFilter": pick([ANY, MATCH, LITERAL, PREFIXED]),
            "PrincipalFilter": principal, "HostFilter": pick([None, None, "*"]), "Operation": pick([ANY, ANY, ALL, 3]), "PermissionType": pick([ANY, ANY, DENY]),
        }
        yield Operation(pick(["CreateAcls", "CreateAcls", "DescribeAcls", "DescribeAcls", "DeleteAcls"]), 3, wanted | {"Creations": [one] * 2, "Filters": [wanted] * 2})


def sent_from(host: str, operation: Operation) -> Operation:
    """Kafka throws a NullPointerException and never answers when it denies a null list of users. An empty list means the same."""
    if operation.api == "DescribeUserScramCredentials":
        operation = replace(operation, body={"Users": operation.body.get("Users") or []})
    return replace(operation, source=host)


def sequences(layout: Layout, versions: Versions, seed: int) -> Iterator[tuple[str, list[Operation]]]:
    """Every API from every address. Other requests come in between, so that there is something to protect."""
    yield "filters", [grant(), *filters(seed)]
    generator = Generator(layout, versions, seed)
    yield "quotas", [generator.request(api) for api in ["AlterClientQuotas", "DescribeClientQuotas"] * 100]
    yield "credentials", [generator.request(api) for api in ["AlterUserScramCredentials", "DescribeUserScramCredentials"] * 50]
    yield "directories", [*generator.first_topics(), *(generator.request("AlterReplicaLogDirs") for _ in range(40))]
    strangers = [host for host, profile in HOSTS.items() if not profile or acl(DENY, CLUSTER, CLUSTER_ACTION) in profile]
    oldest = {"Fetch": 12, "AlterPartition": 2}
    of_servers = [Operation(api, oldest.get(api, 0), node="controller") for api in BETWEEN_SERVERS["controller"]]
    of_servers.append(Operation("Fetch", 12, {"ReplicaId": 2, "Topics": [{"Name": "t", "Topic": "t", "Partitions": [{"Partition": 0}]}]}))
    yield "between-servers", [grant(), *(replace(one, source=host) for one in of_servers for host in strangers)]
    generator = ReassignmentGenerator(layout, versions, seed)
    yield "reassignments", [grant(), *generator.first_topics(), *(replace(generator.request(ALTER), source=host) for host in HOSTS)]
    hosts = list(HOSTS)
    for first in range(0, len(hosts), 5):
        for make in (Generator, CoordinatorGenerator):
            generator = make(layout, versions, seed + first)
            wanted = [(host, listener, api) for host in hosts[first : first + 5] for listener in versions for api in versions[listener] if api in generator.apis]
            operations = [grant(), *generator.sequence()[:40]]
            for host, listener, api in generator.random.sample(wanted, len(wanted)):
                operations += [sent_from(host, generator.request(api, listener=listener)), *generator.requests(generator.chance(0.3))]
            yield f"{make.__name__}-{seed + first}", [*operations, Operation("Audit")]
