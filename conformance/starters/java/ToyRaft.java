import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;

/** A small Raft core that stands in for yours. It has no clock, threads or I/O. */
final class ToyRaft {
    /** The value is null in the no-op that a new leader appends. */
    record Entry(int term, String value) {}

    /** What survives a restart. */
    static final class Storage {
        int term;
        String voted;
        final List<Entry> log = new ArrayList<>();
    }

    /** The kind is "vote", "vote-answer", "records" (AppendEntries) or "position" (its response). */
    record Message(String kind, String from, String to, int term, int index, int logTerm, Entry entry, int commit, boolean ok) {}

    final Storage storage;
    final List<Message> outbox = new ArrayList<>();
    String role = "follower", leader;
    int commit;
    private final String name;
    private final List<String> peers;
    private final Set<String> votes = new HashSet<>();
    private final Map<String, Integer> matched = new HashMap<>(), sentFrom = new HashMap<>();

    ToyRaft(String name, List<String> voters, Storage storage) {
        this.name = name;
        this.peers = voters.stream().filter(voter -> !voter.equals(name)).toList();
        this.storage = storage;
    }

    boolean leads() {
        return role.equals("leader");
    }

    void campaign() {
        if (leads()) return;
        storage.term++;
        storage.voted = name;
        role = "candidate";
        leader = null;
        votes.clear();
        int end = storage.log.size();
        for (String peer : peers) outbox.add(new Message("vote", name, peer, storage.term, end, termAt(end), null, 0, false));
        countVote(name);
    }

    void heartbeat() {
        if (leads()) peers.forEach(this::replicate);
    }

    /** Returns false if this node does not lead. */
    boolean propose(String value) {
        if (!leads()) return false;
        storage.log.add(new Entry(storage.term, value));
        advanceCommit();
        heartbeat();
        return true;
    }

    /** Returns whether the election timer starts again. */
    boolean receive(Message message) {
        if (message.term > storage.term) {
            storage.term = message.term;
            storage.voted = leader = null;
            role = "follower";
        }
        boolean current = message.term == storage.term;
        if (message.kind.equals("vote")) {
            int end = storage.log.size();
            boolean upToDate = message.logTerm > termAt(end) || message.logTerm == termAt(end) && message.index >= end;
            boolean granted = current && upToDate && (storage.voted == null || storage.voted.equals(message.from));
            if (granted) storage.voted = message.from;
            respond(message, "vote-answer", granted, 0);
            return granted;
        }
        if (message.kind.equals("records") && current) {
            appendEntries(message);
            return true;
        }
        if (message.kind.equals("vote-answer") && current && role.equals("candidate") && message.ok) countVote(message.from);
        if (message.kind.equals("position") && current && leads()) track(message);
        return false;
    }

    int termAt(int index) {
        return index == 0 ? 0 : storage.log.get(index - 1).term;
    }

    private void respond(Message request, String kind, boolean ok, int index) {
        outbox.add(new Message(kind, name, request.from, storage.term, index, 0, null, 0, ok));
    }

    private void countVote(String voter) {
        votes.add(voter);
        if (votes.size() * 2 <= peers.size() + 1) return;
        role = "leader";
        leader = name;
        for (String peer : peers) {
            matched.put(peer, 0);
            sentFrom.put(peer, storage.log.size());
        }
        propose(null);
    }

    private void replicate(String peer) {
        int index = sentFrom.get(peer);
        Entry entry = index < storage.log.size() ? storage.log.get(index) : null;
        outbox.add(new Message("records", name, peer, storage.term, index, termAt(index), entry, commit, false));
    }

    private void appendEntries(Message message) {
        role = "follower";
        leader = message.from;
        List<Entry> log = storage.log;
        int end = message.index;
        if (end > log.size() || termAt(end) != message.logTerm) {
            respond(message, "position", false, end);
            return;
        }
        if (message.entry != null) {
            if (end == log.size() || log.get(end).term != message.entry.term) {
                log.subList(end, log.size()).clear();
                log.add(message.entry);
            }
            end++;
        }
        commit = Math.max(commit, Math.min(message.commit, end));
        respond(message, "position", true, end);
    }

    private void track(Message message) {
        String peer = message.from;
        if (message.index <= matched.get(peer)) return;
        if (message.ok) {
            matched.put(peer, message.index);
            sentFrom.put(peer, message.index);
            advanceCommit();
            if (message.index < storage.log.size()) replicate(peer);
        } else if (message.index == sentFrom.get(peer)) {
            sentFrom.put(peer, message.index - 1);
            replicate(peer);
        }
    }

    private void advanceCommit() {
        List<Integer> ends = new ArrayList<>(matched.values());
        ends.add(storage.log.size());
        ends.sort(null);
        int onMajority = ends.get((ends.size() - 1) / 2);
        if (onMajority > commit && termAt(onMajority) == storage.term) commit = onMajority;
    }
}
