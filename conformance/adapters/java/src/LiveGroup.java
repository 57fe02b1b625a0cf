import java.io.File;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.stream.Stream;

/** The live level for a library whose nodes have real threads, loopback ports and folders. */
abstract class LiveGroup implements Protocol.Acts {
    static final String HOST = "127.0.0.1";
    static final List<String> CAPABILITIES = List.of("live", "processes", "links", "linearizable-reads");

    record Status(boolean leads, long term, List<String> applied) {}

    /** A running node. */
    interface Replica {
        CompletableFuture<?> propose(String value) throws Exception;

        CompletableFuture<List<String>> read() throws Exception;

        Status status() throws Exception;

        void stop() throws Exception;
    }

    /** The port of each voter. */
    final Map<String, Integer> ports = new LinkedHashMap<>();

    private final Map<String, Replica> running = new HashMap<>();
    private final Set<List<String>> cuts = ConcurrentHashMap.newKeySet();
    private Path folder;

    abstract Replica start(String name, File storage) throws Exception;

    /** A call needs both directions. */
    boolean isCut(String one, String other) {
        return cuts.contains(List.of(one, other)) || cuts.contains(List.of(other, one));
    }

    @Override
    public Object act(Protocol.Request request) throws Exception {
        switch (request.act()) {
            case "build" -> build(request.quorum());
            case "bye" -> clear();
            case "start" -> open(request.text("node"));
            case "kill" -> running.remove(request.text("node")).stop();
            case "cut" -> cuts.add(List.of(request.text("from"), request.text("to")));
            case "heal" -> cuts.remove(List.of(request.text("from"), request.text("to")));
            case "propose" -> await(running.get(request.text("node")).propose(request.text("value")), request);
            case "read" -> {
                return await(running.get(request.text("node")).read(), request);
            }
            case "status" -> {
                Replica replica = running.get(request.text("node"));
                return replica == null ? null : replica.status();
            }
            default -> throw request.unsupported();
        }
        return null;
    }

    private static <T> T await(CompletableFuture<T> call, Protocol.Request request) throws InterruptedException {
        try {
            return call.get(request.number("within-ms"), TimeUnit.MILLISECONDS);
        } catch (ExecutionException | TimeoutException error) {
            throw new Protocol.Failure("in-doubt", error.toString());
        }
    }

    private void build(List<String> names) throws Exception {
        clear();
        folder = Files.createTempDirectory("highwater-adapter");
        List<ServerSocket> sockets = new ArrayList<>();
        for (String name : names) {
            ServerSocket socket = new ServerSocket(0, 1, InetAddress.getByName(HOST));
            sockets.add(socket);
            ports.put(name, socket.getLocalPort());
        }
        for (ServerSocket socket : sockets) {
            socket.close();
        }
        for (String name : names) {
            open(name);
        }
    }

    private void open(String name) throws Exception {
        running.put(name, start(name, Files.createDirectories(folder.resolve(name)).toFile()));
    }

    private void clear() throws Exception {
        for (Replica replica : running.values()) {
            replica.stop();
        }
        running.clear();
        ports.clear();
        cuts.clear();
        if (folder != null) {
            delete(folder);
        }
    }

    private static void delete(Path folder) throws IOException {
        try (Stream<Path> paths = Files.walk(folder)) {
            for (Path path : paths.sorted(Comparator.reverseOrder()).toList()) {
                Files.deleteIfExists(path);
            }
        }
    }
}
