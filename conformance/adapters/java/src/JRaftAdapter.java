import com.alipay.sofa.jraft.Closure;
import com.alipay.sofa.jraft.Iterator;
import com.alipay.sofa.jraft.RaftGroupService;
import com.alipay.sofa.jraft.closure.ReadIndexClosure;
import com.alipay.sofa.jraft.conf.Configuration;
import com.alipay.sofa.jraft.core.NodeImpl;
import com.alipay.sofa.jraft.core.StateMachineAdapter;
import com.alipay.sofa.jraft.entity.PeerId;
import com.alipay.sofa.jraft.entity.Task;
import com.alipay.sofa.jraft.error.RaftError;
import com.alipay.sofa.jraft.option.NodeOptions;
import com.alipay.sofa.jraft.rpc.RaftRpcServerFactory;
import com.alipay.sofa.jraft.rpc.RpcContext;
import com.alipay.sofa.jraft.rpc.RpcProcessor;
import com.alipay.sofa.jraft.rpc.impl.BoltRpcServer;
import com.alipay.sofa.jraft.storage.snapshot.SnapshotReader;
import com.alipay.sofa.jraft.storage.snapshot.SnapshotWriter;
import com.alipay.sofa.jraft.util.RpcFactoryHelper;
import com.google.protobuf.Message;
import java.io.File;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.lang.reflect.Method;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.stream.Stream;

/** SOFAJRaft at the live level, with its own RocksDB log and its Bolt transport on loopback. */
public final class JRaftAdapter extends LiveGroup {
    private static final String LIST = "list";

    public static void main(String[] arguments) throws IOException {
        Protocol.serve("SOFAJRaft", CAPABILITIES, new JRaftAdapter());
    }

    @Override
    Replica start(String name, File storage) {
        Map<String, String> names = new HashMap<>();
        Configuration voters = new Configuration();
        ports.forEach((voter, port) -> {
            voters.addPeer(new PeerId(HOST, port));
            names.put(HOST + ":" + port, voter);
        });
        Member member = new Member();
        NodeOptions options = new NodeOptions();
        options.setInitialConf(voters);
        options.setFsm(member);
        options.setElectionTimeoutMs(400);
        options.getRaftOptions().setMaxElectionDelayMs(400);
        options.setSnapshotIntervalSecs(1);
        options.setDisableCli(true);
        options.setLogUri(new File(storage, "log").getPath());
        options.setRaftMetaUri(new File(storage, "meta").getPath());
        options.setSnapshotUri(new File(storage, "snapshots").getPath());
        // The library's own factory would listen on all interfaces.
        BoltRpcServer server = new BoltRpcServer(new com.alipay.remoting.rpc.RpcServer(HOST, ports.get(name), true)) {
            @Override
            @SuppressWarnings({"rawtypes", "unchecked"})
            public void registerProcessor(RpcProcessor processor) {
                super.registerProcessor(new Gate(processor, name, names));
            }
        };
        RaftRpcServerFactory.addRaftRequestProcessors(server);
        member.service = new RaftGroupService("group", new PeerId(HOST, ports.get(name)), options, server);
        member.node = (NodeImpl) member.service.start();
        return member;
    }

    /** Fails the requests that arrive over a cut link. */
    private final class Gate implements RpcProcessor<Message> {
        private final RpcProcessor<Message> processor;
        private final String receiver;
        private final Map<String, String> names;

        Gate(RpcProcessor<Message> processor, String receiver, Map<String, String> names) {
            this.processor = processor;
            this.receiver = receiver;
            this.names = names;
        }

        @Override
        public void handleRequest(RpcContext context, Message request) {
            var field = request.getDescriptorForType().findFieldByName("server_id");
            String sender = field == null ? null : names.get(request.getField(field));
            if (sender != null && isCut(sender, receiver)) {
                context.sendResponse(RpcFactoryHelper.responseFactory().newResponse(null, RaftError.EHOSTDOWN, "cut"));
            } else {
                processor.handleRequest(context, request);
            }
        }

        @Override
        public String interest() {
            return processor.interest();
        }

        @Override
        public Executor executor() {
            return processor.executor();
        }

        @Override
        public ExecutorSelector executorSelector() {
            return processor.executorSelector();
        }
    }

    private static final class Member extends StateMachineAdapter implements Replica {
        private volatile List<String> applied = List.of();
        private RaftGroupService service;
        private NodeImpl node;

        @Override
        public void onApply(Iterator entries) {
            for (; entries.hasNext(); entries.next()) {
                String value = StandardCharsets.UTF_8.decode(entries.getData().duplicate()).toString();
                applied = Stream.concat(applied.stream(), Stream.of(value)).toList();
                if (entries.done() != null) {
                    entries.done().run(com.alipay.sofa.jraft.Status.OK());
                }
            }
        }

        @Override
        public void onSnapshotSave(SnapshotWriter writer, Closure done) {
            try {
                Files.write(Path.of(writer.getPath(), LIST), applied);
            } catch (IOException error) {
                throw new UncheckedIOException(error);
            }
            writer.addFile(LIST);
            done.run(com.alipay.sofa.jraft.Status.OK());
        }

        @Override
        public boolean onSnapshotLoad(SnapshotReader reader) {
            try {
                applied = new ArrayList<>(Files.readAllLines(Path.of(reader.getPath(), LIST)));
            } catch (IOException error) {
                throw new UncheckedIOException(error);
            }
            return true;
        }

        private void complete(CompletableFuture<List<String>> call, com.alipay.sofa.jraft.Status status) {
            if (status.isOk()) {
                call.complete(applied);
            } else {
                call.completeExceptionally(new IOException(status.toString()));
            }
        }

        @Override
        public CompletableFuture<?> propose(String value) {
            CompletableFuture<List<String>> call = new CompletableFuture<>();
            node.apply(new Task(ByteBuffer.wrap(value.getBytes(StandardCharsets.UTF_8)), status -> complete(call, status)));
            return call;
        }

        @Override
        public CompletableFuture<List<String>> read() {
            CompletableFuture<List<String>> call = new CompletableFuture<>();
            node.readIndex(new byte[0], new ReadIndexClosure() {
                @Override
                public void run(com.alipay.sofa.jraft.Status status, long index, byte[] context) {
                    complete(call, status);
                }
            });
            return call;
        }

        @Override
        public Status status() throws ReflectiveOperationException {
            Method term = NodeImpl.class.getDeclaredMethod("getCurrentTerm");
            term.setAccessible(true);
            return new Status(node.isLeader(), (Long) term.invoke(node), applied);
        }

        @Override
        public void stop() throws InterruptedException {
            service.shutdown();
            service.join();
        }
    }
}
