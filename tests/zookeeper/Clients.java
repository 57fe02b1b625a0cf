// ZooKeeper's Java client, and Curator's leader latch on it.
//   write HOSTS PATH COUNT   numbered nodes; prints the number of each that was acknowledged
//   latch HOSTS PATH         two participants: one leads, and when it goes the other does
//   surface HOSTS            watches, multi, versions, ACLs, sequences: what Java programs rely on
//   edges HOSTS              throttling, the scheme ip, reconfig

import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.retry.RetryForever;
import org.apache.zookeeper.AddWatchMode;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.Op;
import org.apache.zookeeper.OpResult;
import org.apache.zookeeper.WatchedEvent;
import org.apache.zookeeper.Watcher;
import org.apache.zookeeper.ZooDefs;
import org.apache.zookeeper.ZooKeeper;
import org.apache.zookeeper.admin.ZooKeeperAdmin;
import org.apache.zookeeper.data.Stat;

public class Clients {
    static byte[] bytes(Object text) {
        return text.toString().getBytes(StandardCharsets.UTF_8);
    }

    static void check(boolean holds, String what) {
        if (!holds) {
            System.out.println("FAILED: " + what);
            System.exit(1);
        }
    }

    static ZooKeeper connect(String hosts) throws Exception {
        CountDownLatch connected = new CountDownLatch(1);
        ZooKeeper client = new ZooKeeper(hosts, 8000, event -> {
            if (event.getState() == Watcher.Event.KeeperState.SyncConnected) {
                connected.countDown();
            }
        });
        check(connected.await(20, TimeUnit.SECONDS), "no session at " + hosts);
        return client;
    }

    static void write(String hosts, String path, int count) throws Exception {
        ZooKeeper client = connect(hosts);
        client.create(path, null, ZooDefs.Ids.OPEN_ACL_UNSAFE, CreateMode.PERSISTENT);
        for (int number = 0; number < count; number++) {
            while (true) {
                try {
                    client.create(path + "/" + number, bytes(number), ZooDefs.Ids.OPEN_ACL_UNSAFE, CreateMode.PERSISTENT);
                    break;
                } catch (KeeperException.ConnectionLossException again) {
                    Thread.sleep(50);
                } catch (KeeperException.NodeExistsException done) {
                    // Only the response was lost.
                    break;
                }
            }
            System.out.println(number);
        }
        client.close();
    }

    static void latch(String hosts, String path) throws Exception {
        CuratorFramework[] clients = new CuratorFramework[2];
        LeaderLatch[] latches = new LeaderLatch[2];
        for (int i = 0; i < 2; i++) {
            clients[i] = CuratorFrameworkFactory.newClient(hosts, 8000, 20000, new RetryForever(100));
            clients[i].start();
            latches[i] = new LeaderLatch(clients[i], path, "participant " + i);
            latches[i].start();
            if (i == 0) {
                check(latches[0].await(20, TimeUnit.SECONDS), "the first participant does not lead");
            }
        }
        for (int i = 0; i < 200 && latches[0].getParticipants().size() < 2; i++) {
            Thread.sleep(50);
        }
        check(latches[0].getParticipants().size() == 2, "two participants are not seen");
        check(latches[0].hasLeadership() && !latches[1].hasLeadership(), "not exactly the first leads");
        check(latches[1].getLeader().getId().equals("participant 0"), "the second does not know who leads");
        // The leader leaves without releasing the latch. Closing its session deletes its node.
        clients[0].close();
        check(latches[1].await(20, TimeUnit.SECONDS), "the second does not lead after the end of the first");
        latches[1].close();
        clients[1].close();
        System.out.println("LeaderLatch: one leads, then the other");
    }

    static void surface(String hosts) throws Exception {
        ZooKeeper client = connect(hosts);
        ZooKeeper other = connect(hosts);
        LinkedBlockingQueue<WatchedEvent> events = new LinkedBlockingQueue<>();
        client.create("/surface", bytes("a"), ZooDefs.Ids.OPEN_ACL_UNSAFE, CreateMode.PERSISTENT);
        client.addWatch("/surface", events::add, AddWatchMode.PERSISTENT_RECURSIVE);

        Stat stat = new Stat();
        String first = client.create("/surface/s-", null, ZooDefs.Ids.OPEN_ACL_UNSAFE, CreateMode.PERSISTENT_SEQUENTIAL, stat);
        String second = client.create("/surface/s-", null, ZooDefs.Ids.OPEN_ACL_UNSAFE, CreateMode.EPHEMERAL_SEQUENTIAL);
        check(first.equals("/surface/s-0000000000") && second.equals("/surface/s-0000000001"), first + ", " + second);
        check(stat.getCzxid() > 0 && stat.getEphemeralOwner() == 0, "the new node's numbers");
        for (String path : Arrays.asList(first, second)) {
            WatchedEvent event = events.poll(10, TimeUnit.SECONDS);
            check(event != null && event.getType() == Watcher.Event.EventType.NodeCreated && event.getPath().equals(path),
                path + " was created, and seen was " + event);
        }

        List<OpResult> results = client.multi(Arrays.asList(
            Op.check("/surface", 0),
            Op.create("/surface/m", bytes("m"), ZooDefs.Ids.OPEN_ACL_UNSAFE, CreateMode.PERSISTENT),
            Op.setData("/surface/m", bytes("n"), 0),
            Op.delete(first, -1)));
        check(results.size() == 4, "results of multi: " + results.size());
        try {
            client.multi(Arrays.asList(Op.delete("/surface/m", -1), Op.check("/surface", 7)));
            check(false, "a multi with a wrong version went through");
        } catch (KeeperException.BadVersionException expected) {
            check(client.exists("/surface/m", false) != null, "half of a multi was done");
        }

        other.sync("/surface", (code, path, context) -> { }, null);
        check(new String(other.getData("/surface/m", false, stat)).equals("n") && stat.getVersion() == 1, "what multi wrote");
        CountDownLatch changed = new CountDownLatch(1);
        other.getData("/surface", event -> changed.countDown(), null);
        client.setData("/surface", bytes("b"), 0);
        check(changed.await(10, TimeUnit.SECONDS), "a change was not seen");

        client.addAuthInfo("digest", bytes("me:secret"));
        client.create("/surface/mine", bytes("x"), ZooDefs.Ids.CREATOR_ALL_ACL, CreateMode.PERSISTENT);
        other.sync("/surface", (code, path, context) -> { }, null);
        try {
            other.getData("/surface/mine", false, null);
            check(false, "another's node was read");
        } catch (KeeperException.NoAuthException expected) {
            check(client.getACL("/surface/mine", null).get(0).getId().getId().startsWith("me:"), "the ACL");
        }
        try {
            client.create("/surface/large", new byte[1 << 21], ZooDefs.Ids.OPEN_ACL_UNSAFE, CreateMode.PERSISTENT);
            check(false, "two megabytes were taken");
        } catch (KeeperException.ConnectionLossException expected) {
            // As in ZooKeeper, the connection closes but the session survives.
        }
        check(existsAfterReconnecting(client, second), "the session did not go on");
        client.close();
        other.sync("/surface", (code, path, context) -> { }, null);
        check(other.exists(second, false) == null, "an ephemeral node outlives its session");
        other.close();
        System.out.println("Java client: sequences, recursive watches, multi, versions, ACLs, limits, sessions");
    }

    static void edges(String hosts) throws Exception {
        ZooKeeper client = connect(hosts);
        client.create("/edges", new byte[1_000_000], ZooDefs.Ids.OPEN_ACL_UNSAFE, CreateMode.PERSISTENT);
        for (int i = 0; i < 1000; i++) {
            client.exists("/", false);
        }
        LinkedBlockingQueue<Integer> codes = new LinkedBlockingQueue<>();
        for (int i = 0; i < 100; i++) {
            client.getData("/edges", false, (code, path, context, data, stat) -> codes.add(code), null);
        }
        for (int i = 0; i < 100; i++) {
            Integer code = codes.poll(60, TimeUnit.SECONDS);
            check(code != null && code == 0, "pipelined read " + i + " ended in " + code);
        }
        client.addAuthInfo("ip", bytes("127.0.0.2"));
        check(client.whoAmI().size() == 1, "the scheme ip added an identity");
        client.delete("/edges", -1);
        client.close();

        ZooKeeperAdmin admin = new ZooKeeperAdmin(hosts, 8000, event -> { });
        try {
            admin.reconfigure(null, "3", null, -1, null);
            check(false, "reconfig went through");
        } catch (KeeperException.ReconfigDisabledException expected) {
            check(admin.exists("/", false) != null, "no answer after reconfig");
        }
        admin.close();
        System.out.println("Java client: throttling, the scheme ip, reconfig");
    }

    /** The client may briefly believe that it is still connected, and then loses the request. */
    private static boolean existsAfterReconnecting(ZooKeeper client, String path) throws Exception {
        for (int attempt = 0; attempt < 200; attempt++) {
            try {
                return client.exists(path, false) != null;
            } catch (KeeperException.ConnectionLossException again) {
                Thread.sleep(50);
            }
        }
        return false;
    }

    public static void main(String[] arguments) throws Exception {
        switch (arguments[0]) {
            case "write" -> write(arguments[1], arguments[2], Integer.parseInt(arguments[3]));
            case "latch" -> latch(arguments[1], arguments[2]);
            case "surface" -> surface(arguments[1]);
            case "edges" -> edges(arguments[1]);
            default -> check(false, "write, latch, surface or edges?");
        }
        System.exit(0);
    }
}
