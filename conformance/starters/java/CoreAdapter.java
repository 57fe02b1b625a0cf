import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;

/**
 * An adapter for a synchronous Raft core. Replace ToyRaft with yours at the lines marked YOURS.
 * The adapter is the network and the clock: nothing happens between two requests.
 */
final class Adapter {
    // YOURS: declare only what is true of your core. Cases that need more are skipped.
    private static final List<String> CAPABILITIES =
        List.of("quorum", "timers", "messages", "processes", "lost-tails", "votes", "push", "no-pre-vote", "opening-record", "eager-appends");

    private final Map<String, ToyRaft.Storage> storage = new TreeMap<>();
    private final Map<String, ToyRaft> running = new TreeMap<>();
    private final Map<Long, ToyRaft.Message> inFlight = new TreeMap<>();
    private long lastId;

    public static void main(String[] arguments) throws Exception {
        Protocol.serve("my-raft", CAPABILITIES, new Adapter()::handle);
    }

    private Object handle(Protocol.Request request) throws Protocol.Fault {
        switch (request.act) {
            case "build" -> {
                storage.clear();
                running.clear();
                inFlight.clear();
                lastId = 0;
                for (String name : request.quorum) storage.put(name, new ToyRaft.Storage()); // YOURS: empty storage
                for (String name : request.quorum) start(name);
            }
            case "start" -> start(request.node);
            // YOURS: a crash also loses what was not flushed.
            case "kill", "crash" -> running.remove(request.node, node(request.node));
            case "expire" -> node(request.node).campaign(); // YOURS: the election timer runs out
            case "beat" -> node(request.node).heartbeat(); // YOURS: the heartbeat timer runs out
            case "append" -> {
                boolean accepted = node(request.node).propose(request.value); // YOURS
                if (!accepted) throw new Protocol.Fault("refused", "this node does not lead");
            }
            case "deliver", "duplicate", "lose" -> {
                ToyRaft.Message message = inFlight.get(request.message);
                if (message == null) throw new Protocol.Fault("refused", "no such message is in flight");
                if (!request.act.equals("lose")) node(message.to()).receive(message); // YOURS
                if (!request.act.equals("duplicate")) inFlight.remove(request.message);
            }
            case "pending" -> {
                return inFlight.entrySet().stream().map(entry -> describe(entry.getKey(), entry.getValue())).toList();
            }
            case "view" -> {
                return running.containsKey(request.node) ? view(running.get(request.node)) : null;
            }
            default -> throw new Protocol.Fault("unsupported", "this adapter has no " + request.act);
        }
        collect();
        return null;
    }

    private ToyRaft node(String name) throws Protocol.Fault {
        if (!running.containsKey(name)) throw new Protocol.Fault("refused", name + " is down");
        return running.get(name);
    }

    private void start(String name) throws Protocol.Fault {
        if (running.containsKey(name)) throw new Protocol.Fault("refused", name + " is up");
        running.put(name, new ToyRaft(name, List.copyOf(storage.keySet()), storage.get(name))); // YOURS
    }

    // YOURS: finish all pending work of each node, persist its state, and take the messages that it sends.
    private void collect() {
        for (ToyRaft node : running.values()) {
            for (ToyRaft.Message message : node.outbox) inFlight.put(++lastId, message);
            node.outbox.clear();
        }
    }

    // YOURS: the kind is "vote", "vote-answer", "records" (AppendEntries), "position" (its response) or "other".
    private static Object describe(long id, ToyRaft.Message message) {
        String text = "term " + message.term() + ", index " + message.index();
        return Map.of("id", id, "kind", message.kind(), "from", message.from(), "to", message.to(), "text", text);
    }

    // YOURS: an epoch is a term, and "committed" is the commit index. Only a client's entry has a value.
    private static Object view(ToyRaft node) {
        Map<String, Object> view = new HashMap<>();
        view.put("role", node.role.equals("follower") && node.leader == null ? "unattached" : node.role);
        view.put("epoch", node.storage.term);
        view.put("leader", node.leader);
        view.put("voted", node.storage.voted);
        view.put("log", node.storage.log.stream().map(Adapter::view).toList());
        view.put("committed", node.commit);
        return view;
    }

    private static Object view(ToyRaft.Entry entry) {
        return entry.value() == null ? Map.of("epoch", entry.term()) : Map.of("epoch", entry.term(), "value", entry.value());
    }
}
