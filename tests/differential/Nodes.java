import java.io.BufferedReader;
import java.io.FileReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.reflect.Method;
import java.util.Arrays;
import java.util.HashMap;
import java.util.Map;
import java.util.Properties;
import kafka.server.Server;

/**
 * Runs Kafka nodes in one JVM, which loads and compiles their classes only once.
 *
 * <p>Reads commands from standard input, with tabs between their words, and prints "done" after each: {@code storage ARGUMENT...},
 * {@code start FILE}, {@code stop FILE} and {@code zookeeper FILE}. Exits on any failure, and at the end of the input.
 */
public class Nodes {
    interface Task {
        void run() throws Exception;
    }

    public static void main(String[] arguments) throws Exception {
        PrintStream answers = System.out;
        System.setOut(System.err);
        Map<String, Server> servers = new HashMap<>();
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            String[] words = line.split("\t");
            String[] rest = Arrays.copyOfRange(words, 1, words.length);
            orExit(() -> {
                switch (words[0]) {
                    case "storage" -> {
                        if (kafka.tools.StorageTool.execute(rest, System.err) != 0) throw new IllegalStateException("the storage tool failed");
                    }
                    case "start" -> {
                        Server server = build(rest[0]);
                        servers.put(rest[0], server);
                        // A node does not finish starting until the others run.
                        inBackground(server::startup);
                    }
                    case "stop" -> servers.remove(rest[0]).shutdown();
                    // Only Kafka 3 comes with this class.
                    case "zookeeper" -> inBackground(() -> {
                        Method main = Class.forName("org.apache.zookeeper.server.ZooKeeperServerMain").getMethod("main", String[].class);
                        main.invoke(null, (Object) rest);
                    });
                    default -> throw new IllegalArgumentException("unknown command " + words[0]);
                }
            });
            answers.println("done");
        }
        Runtime.getRuntime().halt(0);
    }

    /** The server that kafka.Kafka would run for this file. */
    static Server build(String file) throws Exception {
        Properties properties = new Properties();
        try (FileReader reader = new FileReader(file)) {
            properties.load(reader);
        }
        Method build = kafka.Kafka$.class.getDeclaredMethod("buildServer", Properties.class);
        build.setAccessible(true);
        return (Server) build.invoke(kafka.Kafka$.MODULE$, properties);
    }

    static void inBackground(Task task) {
        new Thread(() -> orExit(task)).start();
    }

    static void orExit(Task task) {
        try {
            task.run();
        } catch (Throwable failure) {
            failure.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
    }
}
