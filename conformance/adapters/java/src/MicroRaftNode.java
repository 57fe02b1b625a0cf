import io.microraft.RaftConfig;
import io.microraft.RaftEndpoint;
import io.microraft.RaftNode;
import io.microraft.executor.RaftNodeExecutor;
import io.microraft.impl.RaftNodeImpl;
import io.microraft.model.message.RaftMessage;
import io.microraft.persistence.RestoredRaftState;
import io.microraft.statemachine.StateMachine;
import io.microraft.transport.Transport;
import java.time.Clock;
import java.time.Instant;
import java.time.ZoneId;
import java.time.ZoneOffset;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.PriorityQueue;
import java.util.Queue;
import java.util.Random;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;

/** A MicroRaft node without threads: the adapter runs its tasks and moves its clock. */
final class MicroRaftNode extends Clock implements RaftNodeExecutor, StateMachine, Transport {
    static final int HEARTBEAT_SECONDS = 1;
    static final int TIMEOUT_SECONDS = 3;

    /** Operations other than client records. */
    enum Own { NEW_TERM, READ }

    record Name(String id) implements RaftEndpoint {
        @Override
        public Object getId() {
            return id;
        }
    }

    record Letter(String from, String to, RaftMessage message) {}

    private record Timer(long due, long number, Runnable task) {}

    final RaftNodeImpl raft;
    List<String> applied = new ArrayList<>();
    /** The time that the library sees. */
    long now = 1_000_000;

    private final String name;
    private final Consumer<Letter> network;
    private final Queue<Runnable> ready = new ArrayDeque<>();
    private final Queue<Timer> timers = new PriorityQueue<>(Comparator.comparing(Timer::due).thenComparing(Timer::number));
    private long timerTime;
    private long timerCount;

    MicroRaftNode(String name, List<String> voters, MicroRaftDisk disk, int snapshotEvery, Random random, Consumer<Letter> network) {
        this.name = name;
        this.network = network;
        RaftConfig config = RaftConfig.newBuilder()
                .setLeaderHeartbeatPeriodSecs(HEARTBEAT_SECONDS)
                .setLeaderHeartbeatTimeoutSecs(TIMEOUT_SECONDS)
                .setAppendEntriesRequestBatchSize(1)
                .setCommitCountToTakeSnapshot(snapshotEvery)
                .setMaxPendingLogEntryCount(200)
                .build();
        RaftNode.RaftNodeBuilder builder = RaftNode.newBuilder().setGroupId("group").setConfig(config).setStore(disk)
                .setExecutor(this).setTransport(this).setStateMachine(this).setClock(this).setRandom(random);
        RestoredRaftState restored = disk.restore();
        if (restored == null) {
            builder.setLocalEndpoint(new Name(name)).setInitialGroupMembers(voters.stream().<RaftEndpoint>map(Name::new).toList());
        } else {
            builder.setRestoredState(restored);
        }
        raft = (RaftNodeImpl) builder.build();
        raft.start();
        work();
    }

    /** Runs all tasks that are ready. */
    void work() {
        while (!ready.isEmpty()) {
            ready.remove().run();
        }
    }

    void receive(Letter letter) {
        raft.handle(letter.message());
        work();
    }

    /** Runs the timers that are due within the given milliseconds, without moving the clock. */
    void runTimers(long milliseconds) {
        timerTime += milliseconds;
        while (!timers.isEmpty() && timers.peek().due() <= timerTime) {
            timers.remove().task().run();
            work();
        }
    }

    @Override
    public void execute(Runnable task) {
        ready.add(task);
    }

    @Override
    public void submit(Runnable task) {
        ready.add(task);
    }

    @Override
    public void schedule(Runnable task, long delay, TimeUnit unit) {
        timers.add(new Timer(timerTime + unit.toMillis(delay), timerCount++, task));
    }

    @Override
    public void send(RaftEndpoint target, RaftMessage message) {
        network.accept(new Letter(name, (String) target.getId(), message));
    }

    @Override
    public boolean isReachable(RaftEndpoint endpoint) {
        return true;
    }

    @Override
    public Object runOperation(long index, Object operation) {
        if (operation instanceof String value) {
            applied.add(value);
        }
        return operation == Own.READ ? List.copyOf(applied) : null;
    }

    @Override
    public void takeSnapshot(long index, Consumer<Object> chunks) {
        chunks.accept(applied.toArray(String[]::new));
    }

    @Override
    public void installSnapshot(long index, List<Object> chunks) {
        applied = new ArrayList<>(List.of((String[]) chunks.get(0)));
    }

    @Override
    public Object getNewTermOperation() {
        return Own.NEW_TERM;
    }

    @Override
    public Instant instant() {
        return Instant.ofEpochMilli(now);
    }

    @Override
    public ZoneId getZone() {
        return ZoneOffset.UTC;
    }

    @Override
    public Clock withZone(ZoneId zone) {
        return this;
    }
}
