"""The intended differences from ZooKeeper. specs/zookeeper-compatibility.md gives the reason for each, by its name.

Those in the four-letter words are rewrites, which make the two sides' texts equal where only that difference is between them.
"""

import re
from collections import Counter
from collections.abc import Callable

# Those that the driver allows for itself.
RECONFIG = "reconfig-uses-no-zxid"
WRONG_PASSWORD = "wrong-password-closes-nothing"
HASH = "hash-after-restart"
SENT = "sent-around-a-close"
DATA_SIZE = "data-size-after-restart"
WORD_PACKETS = "word-is-one-packet"

# ZooKeeper's gauges. Its other metrics are counters and summaries of its own threads and queues.
GAUGES = set(
    """version server_state peer_state avg_latency max_latency min_latency packets_received packets_sent num_alive_connections
    outstanding_requests uptime znode_count watch_count ephemerals_count approximate_data_size global_sessions local_sessions
    open_file_descriptor_count max_file_descriptor_count connection_drop_probability last_client_response_size
    max_client_response_size min_client_response_size outstanding_tls_handshake auth_failed_count quorum_size learners
    synced_followers synced_non_voting_followers synced_observers pending_syncs leader_uptime last_proposal_size max_proposal_size
    min_proposal_size""".split()
)

Rewrite = Callable[[str, str], tuple[str, str]]


def both(pattern: str, replacement: str = "") -> Rewrite:
    return lambda ours, theirs: (re.sub(pattern, replacement, ours), re.sub(pattern, replacement, theirs))


def gauges(ours: str, theirs: str) -> tuple[str, str]:
    lines = theirs.splitlines(keepends=True)
    return ours, "".join(line for line in lines if line.split("\t")[0][3:] in GAUGES and not line.endswith("\tnull\n"))


def smaller(ours: str, theirs: str) -> tuple[str, str]:
    pattern = r"(?<=last/min/max: ).*|(?<=_proposal_size\t).*"
    sizes = [sorted(int(size) for found in re.findall(pattern, text) for size in found.split("/")) for text in (ours, theirs)]
    is_smaller = all(our == their or 32 < our < their for our, their in zip(*sizes, strict=False))
    return both(pattern)(ours, theirs) if is_smaller else (ours, theirs)


def watchers(ours: str, theirs: str) -> tuple[str, str]:
    counts = [re.match(r"\d+(?= connections)", text) for text in (ours, theirs)]
    if counts[0] and counts[1] and int(counts[0][0]) < int(counts[1][0]):
        return ours, counts[0][0] + theirs[counts[1].end() :]
    return ours, re.sub(r"(?m)^session \d+\n(?!\t)", "", theirs)


def owners(ours: str, theirs: str) -> tuple[str, str]:
    theirs, spent = re.subn(r"(?m)^session \d+:\n(?!\t)", "", theirs)
    return ours, re.sub(r"(?<=Ephemerals \()\d+", lambda found: str(int(found[0]) - spent), theirs)


def escaped(ours: str, theirs: str) -> tuple[str, str]:
    return ours, theirs.replace("\x01", "\\u{1}")


# Each name, the words that it applies to, and its rewrite.
REWRITES: list[tuple[str, str, Rewrite]] = [
    ("version", "srvr stat mntr envi", both(r"3\.9\.5-[\w.-]+, built on \d{4}-\d\d-\d\d \d\d:\d\d UTC")),
    ("gauges-only", "mntr", gauges),
    ("smaller-proposals", "srvr stat mntr", smaller),
    ("failed-auth-counts", "mntr", both(r"(?<=auth_failed_count\t)\d+")),
    ("invalid-messages", "mntr", both(r"(?m)^zk_invalid_peer_messages\t\d+\n")),
    ("no-java", "envi", both(r"(?m)^(java\.|os\.memory\.).*\n|(?<=os\.name=).*|(?<=os\.arch=).*|(?<=host\.name=).*|(?<=user\.name=).*|(?<=user\.home=).*")),
    ("listen-backlog", "conf", both(r"(?<=clientPortListenBacklog=)(-1|1024)")),
    ("finer-expiry", "dump", both(r"(?m)^\d+ expire at DATE:\n|(?<=Sets \()\d+")),
    ("spent-watchers", "wchs wchc", watchers),
    ("spent-owners", "dump", owners),
    ("no-last-operation", "cons", both("lop=null", "lop=NA")),
    ("escaped-paths", "wchc wchp", escaped),
]
NAMES = [RECONFIG, WRONG_PASSWORD, HASH, DATA_SIZE, SENT, WORD_PACKETS, *(name for name, _, _ in REWRITES)]


def ends_alike(ours: list[str], theirs: list[str]) -> bool:
    return all(our == their for our, their in zip(reversed(ours), reversed(theirs), strict=False))


def sent_alike(ours: list[str], theirs: list[str]) -> bool:
    """Whether they differ only in the server's count of packets sent, and by no more than the events of one closed session."""
    pairs = [[re.fullmatch(r"(?:Sent: |zk_packets_sent\t)(-?\d+)", line) for line in pair] for pair in zip(ours, theirs, strict=False) if pair[0] != pair[1]]
    return len(ours) == len(theirs) and all(our and their and abs(int(our[1]) - int(their[1])) <= 50 for our, their in pairs)


def unordered(word: str, text: str) -> list[str]:
    """Sorts what ZooKeeper takes from hash tables. An indented line goes with its heading."""
    if word in ("cons", "stat"):
        lines = text.split("\n")
        clients = iter(sorted(line for line in lines if line.startswith(" ")))
        return [next(clients) if line.startswith(" ") else line for line in lines]
    if word not in ("mntr", "dump", "wchc", "wchp"):
        return text.split("\n")
    heading, lines = "", []
    for line in text.split("\n"):
        heading = heading if line.startswith("\t") else line
        lines.append(heading + line if line.startswith("\t") else line)
    return sorted(lines)


def compare(word: str, ours: str, theirs: str, allowed: Counter[str]) -> tuple[list[str], list[str]]:
    """Returns the two texts' lines without the intended differences, which are counted in `allowed`."""
    for name, words, rewrite in REWRITES:
        if word in words.split() and (rewritten := rewrite(ours, theirs)) != (ours, theirs):
            allowed[name] += 1
            ours, theirs = rewritten
    return unordered(word, ours), unordered(word, theirs)
