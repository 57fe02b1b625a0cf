import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeUnit;

/**
 * An adapter for a Raft library with its own threads and timers. Replace ToyLibrary with yours at the lines marked YOURS.
 * The replicated state machine is a list of strings.
 */
final class Adapter {
    // YOURS: leave out "links" if you cannot filter the library's messages.
    private static final List<String> CAPABILITIES = List.of("live", "processes", "links");

    private record Member(ToyLibrary node, List<String> applied) {}

    private record Link(String from, String to) {}

    private final Map<String, ToyRaft.Storage> storage = new TreeMap<>();
    private final Map<String, Member> running = new ConcurrentHashMap<>();
    private final Set<Link> cuts = ConcurrentHashMap.newKeySet();

    public static void main(String[] arguments) throws Exception {
        Protocol.serve("my-raft", CAPABILITIES, new Adapter()::handle);
    }

    private Object handle(Protocol.Request request) throws Exception {
        switch (request.act) {
            case "build" -> {
                for (String name : List.copyOf(running.keySet())) kill(name);
                storage.clear();
                cuts.clear();
                for (String name : request.quorum) storage.put(name, new ToyRaft.Storage()); // YOURS: empty storage
                for (String name : request.quorum) start(name);
            }
            case "start" -> start(request.node);
            case "kill" -> kill(request.node);
            case "cut" -> cuts.add(new Link(request.from, request.to));
            case "heal" -> cuts.remove(new Link(request.from, request.to));
            case "propose" -> propose(request);
            case "status" -> {
                return running.containsKey(request.node) ? status(running.get(request.node)) : null;
            }
            default -> throw new Protocol.Fault("unsupported", "this adapter has no " + request.act);
        }
        return null;
    }

    private ToyLibrary node(String name) throws Protocol.Fault {
        if (!running.containsKey(name)) throw new Protocol.Fault("refused", name + " is down");
        return running.get(name).node;
    }

    private void start(String name) throws Protocol.Fault {
        if (running.containsKey(name)) throw new Protocol.Fault("refused", name + " is up");
        List<String> applied = new CopyOnWriteArrayList<>();
        ToyLibrary node = new ToyLibrary(name, List.copyOf(storage.keySet()), storage.get(name), this::send, applied::add); // YOURS
        running.put(name, new Member(node, applied));
    }

    private void kill(String name) throws Exception {
        node(name).shutdown(); // YOURS: keep the storage
        running.remove(name);
    }

    // YOURS: the transport. It drops what goes over a cut link.
    private void send(ToyRaft.Message message) {
        Member receiver = running.get(message.to());
        if (receiver != null && !cuts.contains(new Link(message.from(), message.to()))) receiver.node.deliver(message);
    }

    // YOURS: submit the record once. Answer "refused" only if it can never be committed.
    private void propose(Protocol.Request request) throws Exception {
        try {
            var committed = node(request.node).propose(request.value).completeOnTimeout(false, request.withinMs, TimeUnit.MILLISECONDS);
            if (!committed.get()) throw new Protocol.Fault("in-doubt", "not committed in time");
        } catch (ToyLibrary.NotLeader refusal) {
            throw new Protocol.Fault("refused", request.node + " does not lead");
        }
    }

    private static Object status(Member member) {
        ToyLibrary.Status status = member.node.status(); // YOURS
        return Map.of("leads", status.leads(), "term", status.term(), "applied", List.copyOf(member.applied));
    }
}
