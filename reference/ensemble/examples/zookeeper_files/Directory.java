import java.io.File;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.ZooDefs;
import org.apache.zookeeper.ZooKeeper;
import org.apache.zookeeper.server.DataTree;
import org.apache.zookeeper.server.persistence.FileTxnSnapLog;

/** `read DIRECTORY` prints what the real ZooKeeper loads at startup. `change HOST:PORT` makes some changes with its client. */
class Directory {
    public static void main(String[] arguments) throws Exception {
        if (arguments[0].equals("read")) {
            read(new File(arguments[1]));
        } else {
            change(arguments[1]);
        }
    }

    static void read(File directory) throws Exception {
        FileTxnSnapLog files = new FileTxnSnapLog(directory, directory);
        DataTree tree = new DataTree();
        ConcurrentHashMap<Long, Integer> sessions = new ConcurrentHashMap<>();
        long zxid = files.restore(tree, sessions, (header, transaction, digest) -> {});
        // ZooKeeper counts the root twice.
        int nodes = tree.getNodeCount() - 1;
        System.out.printf("zxid 0x%x digest %d nodes %d sessions %d%n", zxid, tree.getTreeDigest(), nodes, sessions.size());
        files.close();
    }

    static void change(String server) throws Exception {
        CountDownLatch connected = new CountDownLatch(1);
        ZooKeeper client = new ZooKeeper(server, 30_000, event -> connected.countDown());
        connected.await();
        for (int number = 0; number < 200; number++) {
            CreateMode mode = number % 3 == 0 ? CreateMode.EPHEMERAL_SEQUENTIAL : CreateMode.PERSISTENT;
            String path = client.create("/theirs-" + number, new byte[number], ZooDefs.Ids.OPEN_ACL_UNSAFE, mode);
            client.setData(path, new byte[200 - number], 0);
        }
        // Leave the session open. It has not expired yet when the server is stopped.
        Runtime.getRuntime().halt(0);
    }
}
