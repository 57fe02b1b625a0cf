import java.io.File;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.stream.Stream;
import org.apache.ratis.conf.RaftProperties;
import org.apache.ratis.grpc.GrpcConfigKeys;
import org.apache.ratis.proto.RaftProtos.AppendEntriesReplyProto;
import org.apache.ratis.proto.RaftProtos.AppendEntriesRequestProto;
import org.apache.ratis.proto.RaftProtos.LogEntryProto;
import org.apache.ratis.proto.RaftProtos.RaftGroupIdProto;
import org.apache.ratis.proto.RaftProtos.RaftRpcRequestProto;
import org.apache.ratis.proto.RaftProtos.StateMachineLogEntryProto;
import org.apache.ratis.protocol.ClientId;
import org.apache.ratis.protocol.Message;
import org.apache.ratis.protocol.RaftGroup;
import org.apache.ratis.protocol.RaftGroupId;
import org.apache.ratis.protocol.RaftPeer;
import org.apache.ratis.protocol.RaftPeerId;
import org.apache.ratis.server.RaftServer;
import org.apache.ratis.server.RaftServerConfigKeys;
import org.apache.ratis.server.protocol.TermIndex;
import org.apache.ratis.server.storage.RaftStorage;
import org.apache.ratis.statemachine.TransactionContext;
import org.apache.ratis.statemachine.impl.BaseStateMachine;
import org.apache.ratis.thirdparty.com.google.protobuf.ByteString;
import org.apache.ratis.util.TimeDuration;

/**
 * Shows a Ratis follower applying an entry that was never committed. This program plays two leaders; specs/verdicts/raft-libraries.md has the cause.
 * The argument is a new directory for the log. It exits with 0 only if the wrong entry is applied.
 * -Dwithout-compose=true tries the workaround.
 */
public final class RatisStaleCommit extends BaseStateMachine {
    private static final RaftGroupId GROUP = RaftGroupId.randomId();
    private final CompletableFuture<String> second = new CompletableFuture<>();
    private RaftServer server;

    public static void main(String[] arguments) {
        // With fewer threads, CompletableFuture does not use the common pool.
        System.setProperty("java.util.concurrent.ForkJoinPool.common.parallelism", "2");
        boolean isShown = false;
        try {
            String applied = new RatisStaleCommit().play(new File(arguments[0]));
            System.out.println("the leader committed \"new\" at index 1, and the follower applied \"" + applied + "\"");
            isShown = applied.equals("stale");
        } catch (Exception error) {
            error.printStackTrace();
        }
        System.exit(isShown ? 0 : 1);
    }

    private String play(File storage) throws Exception {
        start(storage);
        append("n2", 1, null, 0, entry(1, 0, "first"), entry(1, 1, "stale")).get();
        // The threads that write appends to the log are busy for a moment.
        Semaphore free = new Semaphore(0);
        CountDownLatch busy = new CountDownLatch(2);
        for (int thread = 0; thread < 2; thread++) {
            ForkJoinPool.commonPool().execute(() -> {
                busy.countDown();
                free.acquireUninterruptibly();
            });
        }
        busy.await();
        append("n3", 2, TermIndex.valueOf(1, 0), 1, entry(2, 1, "new"));
        append("n3", 2, TermIndex.valueOf(2, 1), 1).get();
        second.copy().completeOnTimeout("", 1, TimeUnit.SECONDS).get();
        free.release(2);
        return second.get(30, TimeUnit.SECONDS);
    }

    private void start(File storage) throws Exception {
        RaftProperties properties = new RaftProperties();
        GrpcConfigKeys.Server.setHost(properties, LiveGroup.HOST);
        RaftServerConfigKeys.setStorageDir(properties, List.of(storage));
        RaftServerConfigKeys.Log.setAppendEntriesComposeEnabled(properties, !Boolean.getBoolean("without-compose"));
        // It never campaigns, so it needs no addresses.
        RaftServerConfigKeys.Rpc.setTimeoutMin(properties, TimeDuration.valueOf(1, TimeUnit.HOURS));
        RaftServerConfigKeys.Rpc.setTimeoutMax(properties, TimeDuration.valueOf(2, TimeUnit.HOURS));
        List<RaftPeer> peers = Stream.of("n1", "n2", "n3").map(name -> RaftPeer.newBuilder().setId(name).build()).toList();
        server = RaftServer.newBuilder()
                .setServerId(RaftPeerId.valueOf("n1"))
                .setGroup(RaftGroup.valueOf(GROUP, peers))
                .setOption(RaftStorage.StartupOption.FORMAT)
                .setProperties(properties)
                .setStateMachine(this)
                .build();
        server.start();
    }

    private static LogEntryProto entry(long term, long index, String value) {
        var data = StateMachineLogEntryProto.newBuilder().setClientId(ClientId.randomId().toByteString()).setLogData(ByteString.copyFromUtf8(value));
        return LogEntryProto.newBuilder().setTerm(term).setIndex(index).setStateMachineLogEntry(data).build();
    }

    private CompletableFuture<AppendEntriesReplyProto> append(String leader, long term, TermIndex previous, long commit, LogEntryProto... entries)
            throws Exception {
        var header = RaftRpcRequestProto.newBuilder()
                .setRequestorId(ByteString.copyFromUtf8(leader))
                .setReplyId(server.getId().toByteString())
                .setRaftGroupId(RaftGroupIdProto.newBuilder().setId(GROUP.toByteString()));
        var request = AppendEntriesRequestProto.newBuilder().setServerRequest(header).setLeaderTerm(term).setLeaderCommit(commit);
        if (previous != null) {
            request.setPreviousLog(previous.toProto());
        }
        return server.appendEntriesAsync(request.addAllEntries(List.of(entries)).build());
    }

    @Override
    public CompletableFuture<Message> applyTransaction(TransactionContext transaction) {
        LogEntryProto entry = transaction.getLogEntry();
        if (entry.getIndex() == 1) {
            second.complete(entry.getStateMachineLogEntry().getLogData().toStringUtf8());
        }
        return super.applyTransaction(transaction);
    }
}
