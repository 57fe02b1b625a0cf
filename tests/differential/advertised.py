"""Works out from ApiVersions what the test must exercise: every version of every API that Highwater advertises, on each kind of listener."""

from collections.abc import Collection

from brokers import BROKER, CONTROLLER, Cluster
from operations import Versions

# APIs that only servers send, by listener, with the file that tests them against Kafka. A client that sent them would corrupt the cluster.
BETWEEN_SERVERS = {
    "controller": {
        **dict.fromkeys(["Fetch", "FetchSnapshot", "Vote", "BeginQuorumEpoch", "EndQuorumEpoch", "UpdateRaftVoter", "ControllerRegistration"], ".ci/voters"),
        **dict.fromkeys(["BrokerRegistration", "BrokerHeartbeat", "AlterPartition", "AllocateProducerIds"], ".ci/mixed-brokers"),
        **dict.fromkeys(["Envelope", "AssignReplicasToDirs"], ".ci/mixed-brokers"),
    },
    # Only on ZooKeeper.
    "broker": dict.fromkeys(["LeaderAndIsr", "UpdateMetadata", "StopReplica", "ControlledShutdown", "AlterPartition", "AllocateProducerIds"], ".ci/mixed-brokers"),
}


class Uncovered(Exception):
    """Highwater advertises something that is not tested."""


def advertised(cluster: Cluster) -> Versions:
    layout, names = cluster.layout, cluster.schemas.names()
    endpoints = {"broker": (layout.brokers[0], BROKER)} | ({"controller": (layout.controllers[0], CONTROLLER)} if layout.controllers else {})
    answers = {listener: cluster.ask("ApiVersions", 0, {}, at)["ApiKeys"] for listener, at in endpoints.items()}
    return {
        listener: {names.get(api["ApiKey"], f"API {api['ApiKey']}"): list(range(api["MinVersion"], api["MaxVersion"] + 1)) for api in apis}
        for listener, apis in answers.items()
    }


def to_exercise(ours: Versions, kafka: Versions, generated: Collection[str]) -> Versions:
    """Raises Uncovered if an API of ours has no operations and is not listed above, or if Kafka lacks a version of it."""
    found: Versions = {}
    for listener, apis in ours.items():
        found[listener] = {api: versions for api, versions in apis.items() if api not in BETWEEN_SERVERS[listener]}
        for api, versions in found[listener].items():
            if api not in generated:
                raise Uncovered(f"the {listener} listener advertises {api}: add it to operations.py, or to advertised.py with the place where it is tested")
            if extra := sorted(set(versions) - set(kafka[listener].get(api, []))):
                raise Uncovered(f"the {listener} listener advertises {api} in versions {extra}, which Kafka's does not, so they cannot be compared")
    return found
