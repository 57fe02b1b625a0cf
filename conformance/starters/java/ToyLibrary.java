import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;

/** One node of a small Raft library that stands in for yours. It has a thread and its own timers. */
final class ToyLibrary {
    record Status(boolean leads, int term) {}

    /** The node does not lead, and did not take the record. */
    static final class NotLeader extends Exception {
        private static final long serialVersionUID = 1;
    }

    private final ScheduledThreadPoolExecutor thread = new ScheduledThreadPoolExecutor(1, new ThreadPoolExecutor.DiscardPolicy());
    private final ToyRaft raft;
    private final Consumer<ToyRaft.Message> send;
    private final Consumer<String> apply;
    /** By log index: gets the term of the entry that is applied there. */
    private final Map<Integer, CompletableFuture<Integer>> waiting = new HashMap<>();
    private int applied, ticksLeft = electionTicks();

    ToyLibrary(String name, List<String> voters, ToyRaft.Storage storage, Consumer<ToyRaft.Message> send, Consumer<String> apply) {
        this.raft = new ToyRaft(name, voters, storage);
        this.send = send;
        this.apply = apply;
        thread.scheduleWithFixedDelay(this::tick, 20, 20, TimeUnit.MILLISECONDS);
    }

    void shutdown() throws InterruptedException {
        thread.shutdownNow();
        if (!thread.awaitTermination(5, TimeUnit.SECONDS)) throw new IllegalStateException("the node does not stop");
    }

    void deliver(ToyRaft.Message message) {
        thread.execute(() -> receive(message));
    }

    synchronized Status status() {
        return new Status(raft.leads(), raft.storage.term);
    }

    /** Completes with whether the record was committed. */
    synchronized CompletableFuture<Boolean> propose(String value) throws NotLeader {
        if (!raft.propose(value)) throw new NotLeader();
        int term = raft.storage.term;
        CompletableFuture<Integer> appliedTerm = new CompletableFuture<>();
        waiting.put(raft.storage.log.size(), appliedTerm);
        flush();
        return appliedTerm.thenApply(found -> found == term);
    }

    private synchronized void receive(ToyRaft.Message message) {
        if (raft.receive(message)) ticksLeft = electionTicks();
        flush();
    }

    private synchronized void tick() {
        raft.heartbeat();
        if (--ticksLeft == 0) {
            ticksLeft = electionTicks();
            raft.campaign();
        }
        flush();
    }

    private void flush() {
        raft.outbox.forEach(send);
        raft.outbox.clear();
        while (applied < raft.commit) {
            ToyRaft.Entry entry = raft.storage.log.get(applied++);
            if (entry.value() != null) apply.accept(entry.value());
            CompletableFuture<Integer> waiter = waiting.remove(applied);
            if (waiter != null) waiter.complete(entry.term());
        }
    }

    private static int electionTicks() {
        return ThreadLocalRandom.current().nextInt(8, 16);
    }
}
