import io.microraft.Ordered;
import io.microraft.QueryPolicy;
import io.microraft.RaftEndpoint;
import io.microraft.RaftRole;
import io.microraft.impl.state.RaftState;
import io.microraft.model.log.LogEntry;
import io.microraft.model.message.AppendEntriesRequest;
import io.microraft.model.message.PreVoteRequest;
import io.microraft.model.message.PreVoteResponse;
import io.microraft.model.message.RaftMessage;
import io.microraft.model.message.VoteRequest;
import io.microraft.model.message.VoteResponse;
import java.io.IOException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Random;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;

/** MicroRaft, message by message; or, with the argument `live`, by its own timers in simulated time and with snapshots. */
public abstract class MicroRaftAdapter implements Protocol.Acts {
    final Map<String, MicroRaftNode> running = new TreeMap<>();
    final Map<Long, MicroRaftNode.Letter> mail = new TreeMap<>();
    final Set<List<String>> cuts = new HashSet<>();
    final Set<String> paused = new HashSet<>();
    Random random;
    long sent;

    private final Map<String, MicroRaftDisk> disks = new HashMap<>();
    private final int snapshotEvery;
    private List<String> voters;

    MicroRaftAdapter(int snapshotEvery) {
        this.snapshotEvery = snapshotEvery;
    }

    public static void main(String[] arguments) throws IOException {
        if (List.of(arguments).equals(List.of("live"))) {
            Protocol.serve("MicroRaft", List.of("live", "processes", "lost-tails", "links", "pauses", "linearizable-reads"), new Live());
        } else {
            Protocol.serve("MicroRaft", List.of("quorum", "timers", "messages", "processes", "lost-tails", "push", "votes", "pre-vote",
                    "check-quorum", "opening-record", "eager-appends"), new Stepped());
        }
    }

    /** The acts of both levels. */
    @Override
    public Object act(Protocol.Request request) {
        switch (request.act()) {
            case "build" -> {
                List.of(running, mail, disks).forEach(Map::clear);
                List.of(cuts, paused).forEach(Set::clear);
                voters = request.quorum();
                random = new Random(request.number("seed"));
                sent = 0;
                voters.forEach(this::start);
            }
            case "start" -> start(request.text("node"));
            case "kill", "crash" -> {
                up(request.text("node"));
                running.remove(request.text("node"));
                paused.remove(request.text("node"));
                if (request.act().equals("crash")) {
                    disks.get(request.text("node")).crash();
                }
            }
            case "bye" -> { }
            default -> throw request.unsupported();
        }
        return null;
    }

    private void start(String name) {
        if (running.containsKey(name)) {
            throw new Protocol.Failure("refused", name + " is up");
        }
        MicroRaftDisk disk = disks.computeIfAbsent(name, blank -> new MicroRaftDisk());
        running.put(name, new MicroRaftNode(name, voters, disk, snapshotEvery, random, letter -> mail.put(++sent, letter)));
    }

    MicroRaftNode up(String name) {
        return Optional.ofNullable(running.get(name)).orElseThrow(() -> new Protocol.Failure("refused", name + " is down"));
    }

    private static final class Stepped extends MicroRaftAdapter {
        Stepped() {
            super(1000);
        }

        @Override
        public Object act(Protocol.Request request) {
            switch (request.act()) {
                case "expire" -> {
                    MicroRaftNode node = up(request.text("node"));
                    node.now += 1000L * MicroRaftNode.TIMEOUT_SECONDS;
                    fire(node);
                }
                case "beat" -> {
                    MicroRaftNode node = up(request.text("node"));
                    if (node.raft.state().role() == RaftRole.LEADER) {
                        node.runTimers(1000L * MicroRaftNode.HEARTBEAT_SECONDS);
                    }
                }
                case "deliver", "duplicate", "lose" -> move(request.act(), request.number("message"));
                case "append" -> {
                    MicroRaftNode node = up(request.text("node"));
                    CompletableFuture<?> call = node.raft.replicate(request.text("value"));
                    node.work();
                    if (call.isCompletedExceptionally()) {
                        throw new Protocol.Failure("refused", call.toString());
                    }
                }
                case "pending" -> {
                    return mail.entrySet().stream().map(one -> envelope(one.getKey(), one.getValue())).toList();
                }
                case "view" -> {
                    MicroRaftNode node = running.get(request.text("node"));
                    return node == null ? null : view(node.raft.state());
                }
                default -> super.act(request);
            }
            return null;
        }

        /** Runs timers until a leader has resigned, or another node has asked for votes. */
        private void fire(MicroRaftNode node) {
            boolean led = node.raft.state().role() == RaftRole.LEADER;
            long before = sent;
            for (int step = 0; step < 300 && (led ? node.raft.state().role() == RaftRole.LEADER : sent == before); step++) {
                node.runTimers(10);
            }
        }

        private void move(String act, long id) {
            MicroRaftNode.Letter letter = mail.get(id);
            if (letter == null) {
                throw new Protocol.Failure("refused", "there is no message " + id);
            }
            if (!act.equals("lose")) {
                up(letter.to()).receive(letter);
            }
            if (!act.equals("duplicate")) {
                mail.remove(id);
            }
        }

        private static Map<String, Object> envelope(long id, MicroRaftNode.Letter letter) {
            RaftMessage message = letter.message();
            String kind = message instanceof VoteRequest || message instanceof PreVoteRequest ? "vote"
                    : message instanceof VoteResponse || message instanceof PreVoteResponse ? "vote-answer"
                    : message instanceof AppendEntriesRequest ? "records" : "position";
            String text = message.getClass().getSimpleName().replaceAll("Default|OrBuilder", "") + ", term " + message.getTerm();
            return Map.of("id", id, "kind", kind, "from", letter.from(), "to", letter.to(), "text", text);
        }

        private static Map<String, Object> view(RaftState state) {
            List<Map<String, Object>> log = new ArrayList<>();
            for (long index = 1; index <= state.log().lastLogOrSnapshotIndex(); index++) {
                LogEntry entry = state.log().getLogEntry(index);
                log.add(entry.getOperation() instanceof String value
                        ? Map.of("epoch", entry.getTerm(), "value", value)
                        : Map.of("epoch", entry.getTerm()));
            }
            String role = state.role() == RaftRole.LEADER ? "leader"
                    : state.role() == RaftRole.CANDIDATE || state.preCandidateState() != null ? "candidate"
                    : state.leader() == null ? "unattached" : "follower";
            Map<String, Object> view = new HashMap<>(Map.of("role", role, "epoch", state.term(), "log", log, "committed", state.commitIndex()));
            view.put("leader", id(state.leader()));
            view.put("voted", id(state.votedEndpoint()));
            return view;
        }

        private static Object id(RaftEndpoint endpoint) {
            return endpoint == null ? null : endpoint.getId();
        }
    }

    private static final class Live extends MicroRaftAdapter {
        private static final long TICK_MS = 5;

        Live() {
            super(8);
        }

        @Override
        public Object act(Protocol.Request request) {
            switch (request.act()) {
                case "cut" -> cuts.add(List.of(request.text("from"), request.text("to")));
                case "heal" -> cuts.remove(List.of(request.text("from"), request.text("to")));
                case "pause" -> paused.add(request.text("node"));
                case "resume" -> paused.remove(request.text("node"));
                case "pass" -> pass(request.number("ms"), new CompletableFuture<>());
                case "propose" -> await(up(request.text("node")).raft.replicate(request.text("value")), request);
                case "read" -> {
                    var raft = up(request.text("node")).raft;
                    return await(raft.query(MicroRaftNode.Own.READ, QueryPolicy.LINEARIZABLE, Optional.empty(), Optional.empty()), request);
                }
                case "status" -> {
                    MicroRaftNode node = running.get(request.text("node"));
                    return node == null ? null
                            : new LiveGroup.Status(node.raft.state().role() == RaftRole.LEADER, node.raft.state().term(), node.applied);
                }
                default -> super.act(request);
            }
            return null;
        }

        private Object await(CompletableFuture<Ordered<Object>> call, Protocol.Request request) {
            up(request.text("node")).work();
            pass(request.number("within-ms"), call);
            if (!call.isDone()) {
                throw new Protocol.Failure("in-doubt", "timed out");
            }
            try {
                return call.join().getResult();
            } catch (CompletionException error) {
                throw new Protocol.Failure("in-doubt", error.getCause().toString());
            }
        }

        /** In each tick about half of the messages arrive, so that some overtake others. */
        private void pass(long milliseconds, CompletableFuture<?> until) {
            for (long passed = 0; passed < milliseconds && !until.isDone(); passed += TICK_MS) {
                running.forEach((name, node) -> {
                    node.now += TICK_MS;
                    if (!paused.contains(name)) {
                        node.runTimers(TICK_MS);
                    }
                });
                for (Long id : List.copyOf(mail.keySet())) {
                    MicroRaftNode.Letter letter = mail.get(id);
                    if (!running.containsKey(letter.to()) || cuts.contains(List.of(letter.from(), letter.to()))) {
                        mail.remove(id);
                    } else if (!paused.contains(letter.to()) && random.nextBoolean()) {
                        running.get(letter.to()).receive(mail.remove(id));
                    }
                }
            }
        }
    }
}
