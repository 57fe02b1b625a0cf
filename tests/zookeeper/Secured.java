import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.ZooKeeper;
import org.apache.zookeeper.client.ZKClientConfig;
import org.apache.zookeeper.data.ACL;
import org.apache.zookeeper.data.Id;

/** Prints what a server answers to clients with various credentials. Arguments: the stores' directory, then PORT:SECURE-PORT for each server. */
public class Secured {
    static String stores;

    public static void main(String[] arguments) throws Exception {
        stores = arguments[0];
        for (int server = 1; server < arguments.length; server++) {
            String plain = arguments[server].split(":")[0], secure = arguments[server].split(":")[1], path = "/" + server;
            ZooKeeper ann = connect(secure, "node.p12", "Ann");
            for (String id : List.of("auth:", "sasl:a/b@C", "sasl:a@b@c", "x509:CN=a\\,b, O=c", "x509:a")) {
                String made = id.equals("auth:") ? path : path + id.hashCode();
                List<ACL> acl = new ArrayList<>(List.of(new ACL(31, new Id(id.substring(0, 4), id.substring(5)))));
                say(server, "create " + id, () -> ann.create(made, new byte[300_000], acl, CreateMode.PERSISTENT).equals(made));
            }
            say(server, "acl", () -> ann.getACL(path, null).stream().map(each -> each.getId().getScheme() + ":" + each.getId().getId()).sorted().toList());
            ann.addAuthInfo("x509", new byte[0]);
            say(server, "whoami", () -> ann.whoAmI().stream().map(each -> each.getAuthScheme() + ":" + each.getUser()).sorted().toList());
            ann.close();
            for (String login : List.of("Ann", "Bob", "Root", "Super", "Wrong", "Unknown", "")) {
                read(server, "login " + login, connect(plain, null, login), path);
            }
            for (String store : List.of("node.p12", "foreign.jks", "")) {
                read(server, "store " + store, connect(secure, store, ""), path);
            }
            read(server, "plaintext to TLS", connect(secure, null, ""), path);
            read(server, "TLS to plaintext", connect(plain, "node.p12", ""), path);
        }
        System.exit(0);
    }

    static ZooKeeper connect(String port, String store, String login) throws Exception {
        ZKClientConfig config = new ZKClientConfig();
        config.setProperty("zookeeper.sasl.client", String.valueOf(!login.isEmpty()));
        config.setProperty("zookeeper.sasl.clientconfig", login);
        if (store != null) {
            config.setProperty("zookeeper.client.secure", "true");
            config.setProperty("zookeeper.clientCnxnSocket", "org.apache.zookeeper.ClientCnxnSocketNetty");
            config.setProperty("zookeeper.ssl.trustStore.location", stores + "/node.pem");
            config.setProperty("zookeeper.ssl.keyStore.location", store.isEmpty() ? "" : stores + "/" + store);
            config.setProperty("zookeeper.ssl.keyStore.password", "hunter2");
        }
        return new ZooKeeper("127.0.0.1:" + port, 100_000, event -> {}, config);
    }

    static void read(int server, String name, ZooKeeper client, String path) throws Exception {
        say(server, name, () -> client.getData(path, false, null).length);
        client.close();
    }

    static void say(int server, String name, Callable<Object> act) throws Exception {
        Object outcome;
        try {
            outcome = act.call();
        } catch (KeeperException error) {
            outcome = error.code();
        }
        System.out.println("server " + server + ": " + name + " -> " + outcome);
    }
}
