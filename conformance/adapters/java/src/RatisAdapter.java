import java.io.File;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.stream.Stream;
import org.apache.ratis.conf.RaftProperties;
import org.apache.ratis.grpc.GrpcConfigKeys;
import org.apache.ratis.protocol.ClientId;
import org.apache.ratis.protocol.Message;
import org.apache.ratis.protocol.RaftClientRequest;
import org.apache.ratis.protocol.RaftGroup;
import org.apache.ratis.protocol.RaftGroupId;
import org.apache.ratis.protocol.RaftPeer;
import org.apache.ratis.protocol.RaftPeerId;
import org.apache.ratis.server.DivisionInfo;
import org.apache.ratis.server.RaftServer;
import org.apache.ratis.server.RaftServerConfigKeys;
import org.apache.ratis.server.protocol.TermIndex;
import org.apache.ratis.server.storage.FileInfo;
import org.apache.ratis.server.storage.RaftStorage;
import org.apache.ratis.statemachine.StateMachineStorage;
import org.apache.ratis.statemachine.TransactionContext;
import org.apache.ratis.statemachine.impl.BaseStateMachine;
import org.apache.ratis.statemachine.impl.SimpleStateMachineStorage;
import org.apache.ratis.statemachine.impl.SingleFileSnapshotInfo;
import org.apache.ratis.util.CodeInjectionForTesting;
import org.apache.ratis.util.LifeCycle;
import org.apache.ratis.util.MD5FileUtil;
import org.apache.ratis.util.SizeInBytes;
import org.apache.ratis.util.TimeDuration;

/** Apache Ratis at the live level, with its own segmented log and its gRPC transport on loopback. */
public final class RatisAdapter extends LiveGroup {
    private static final RaftGroupId GROUP = RaftGroupId.randomId();

    public static void main(String[] arguments) throws IOException {
        RatisAdapter adapter = new RatisAdapter();
        // The library's own test hooks, at the start of each request handler.
        for (String handler : List.of("requestVote", "appendEntries", "installSnapshot")) {
            CodeInjectionForTesting.put("RaftServerImpl." + handler, (receiver, sender, rest) -> {
                if (adapter.isCut(String.valueOf(sender), String.valueOf(receiver))) {
                    throw new UncheckedIOException(new IOException("cut"));
                }
                return true;
            });
        }
        Protocol.serve("Apache Ratis", CAPABILITIES, adapter);
    }

    private static TimeDuration milliseconds(long count) {
        return TimeDuration.valueOf(count, TimeUnit.MILLISECONDS);
    }

    @Override
    Replica start(String name, File storage) throws IOException {
        RaftProperties properties = new RaftProperties();
        GrpcConfigKeys.Server.setHost(properties, HOST);
        GrpcConfigKeys.Server.setPort(properties, ports.get(name));
        RaftServerConfigKeys.setStorageDir(properties, List.of(storage));
        RaftServerConfigKeys.Rpc.setTimeoutMin(properties, milliseconds(300));
        RaftServerConfigKeys.Rpc.setTimeoutMax(properties, milliseconds(1200));
        RaftServerConfigKeys.LeaderElection.setLeaderStepDownWaitTime(properties, milliseconds(1000));
        RaftServerConfigKeys.Read.setOption(properties, RaftServerConfigKeys.Read.Option.LINEARIZABLE);
        // Small segments, so that the log is purged and lagging nodes need a snapshot.
        RaftServerConfigKeys.Snapshot.setAutoTriggerEnabled(properties, true);
        RaftServerConfigKeys.Snapshot.setAutoTriggerThreshold(properties, 16);
        RaftServerConfigKeys.Log.setSegmentSizeMax(properties, SizeInBytes.valueOf(1024));
        RaftServerConfigKeys.Log.setPreallocatedSize(properties, SizeInBytes.valueOf(1024));
        RaftServerConfigKeys.Log.setPurgeGap(properties, 8);
        RaftServerConfigKeys.Log.setPurgeUptoSnapshotIndex(properties, true);
        List<RaftPeer> peers = ports.entrySet().stream()
                .map(voter -> RaftPeer.newBuilder().setId(voter.getKey()).setAddress(HOST + ":" + voter.getValue()).build())
                .toList();
        boolean isNew = !new File(storage, GROUP.getUuid().toString()).exists();
        Member member = new Member();
        member.server = RaftServer.newBuilder()
                .setServerId(RaftPeerId.valueOf(name))
                .setGroup(RaftGroup.valueOf(GROUP, peers))
                .setOption(isNew ? RaftStorage.StartupOption.FORMAT : RaftStorage.StartupOption.RECOVER)
                .setProperties(properties)
                .setStateMachine(member)
                .build();
        member.server.start();
        return member;
    }

    private static final class Member extends BaseStateMachine implements Replica {
        private final SimpleStateMachineStorage snapshots = new SimpleStateMachineStorage();
        private final ClientId client = ClientId.randomId();
        private volatile List<String> applied = List.of();
        private RaftServer server;
        private long calls;

        @Override
        public void initialize(RaftServer owner, RaftGroupId group, RaftStorage storage) throws IOException {
            super.initialize(owner, group, storage);
            snapshots.init(storage);
            reinitialize();
        }

        @Override
        public void pause() {
            if (getLifeCycle().compareAndTransition(LifeCycle.State.RUNNING, LifeCycle.State.PAUSING)) {
                getLifeCycle().transition(LifeCycle.State.PAUSED);
            }
        }

        @Override
        public void reinitialize() throws IOException {
            getLifeCycle().startAndTransition(() -> {
                SingleFileSnapshotInfo latest = snapshots.loadLatestSnapshot();
                if (latest != null) {
                    applied = Files.readAllLines(latest.getFile().getPath());
                    setLastAppliedTermIndex(latest.getTermIndex());
                }
            }, IOException.class);
        }

        @Override
        public StateMachineStorage getStateMachineStorage() {
            return snapshots;
        }

        @Override
        public long takeSnapshot() throws IOException {
            TermIndex last = getLastAppliedTermIndex();
            File file = snapshots.getSnapshotFile(last.getTerm(), last.getIndex());
            // Other threads scan the directory for the first snapshot, and would keep the size of a half-written one.
            Path written = Files.write(file.toPath().resolveSibling("partial"), applied);
            Files.move(written, file.toPath(), StandardCopyOption.ATOMIC_MOVE);
            FileInfo info = new FileInfo(file.toPath(), MD5FileUtil.computeAndSaveMd5ForFile(file));
            snapshots.updateLatestSnapshot(new SingleFileSnapshotInfo(info, last));
            return last.getIndex();
        }

        @Override
        public CompletableFuture<Message> applyTransaction(TransactionContext transaction) {
            var entry = transaction.getLogEntry();
            String value = entry.getStateMachineLogEntry().getLogData().toStringUtf8();
            applied = Stream.concat(applied.stream(), Stream.of(value)).toList();
            updateLastAppliedTermIndex(entry.getTerm(), entry.getIndex());
            return CompletableFuture.completedFuture(Message.EMPTY);
        }

        @Override
        public CompletableFuture<Message> query(Message request) {
            return CompletableFuture.completedFuture(Message.valueOf(String.join("\n", applied)));
        }

        private CompletableFuture<Message> call(String text, RaftClientRequest.Type type) throws IOException {
            RaftClientRequest request = RaftClientRequest.newBuilder()
                    .setClientId(client)
                    .setServerId(server.getId())
                    .setGroupId(GROUP)
                    .setCallId(++calls)
                    .setMessage(Message.valueOf(text))
                    .setType(type)
                    .build();
            return server.submitClientRequestAsync(request).thenCompose(reply -> reply.isSuccess()
                    ? CompletableFuture.completedFuture(reply.getMessage())
                    : CompletableFuture.failedFuture(new IOException(String.valueOf(reply.getException()))));
        }

        @Override
        public CompletableFuture<?> propose(String value) throws IOException {
            return call(value, RaftClientRequest.writeRequestType());
        }

        @Override
        public CompletableFuture<List<String>> read() throws IOException {
            return call("", RaftClientRequest.readRequestType()).thenApply(list -> list.getContent().toStringUtf8().lines().toList());
        }

        @Override
        public Status status() throws IOException {
            DivisionInfo info = server.getDivision(GROUP).getInfo();
            return new Status(info.isLeader(), info.getCurrentTerm(), applied);
        }

        @Override
        public void stop() throws IOException {
            server.close();
        }
    }
}
