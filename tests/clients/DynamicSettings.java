import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.server.config.DynamicConfig;

/** Sets each key that Kafka can change at run time. It must be stored, or refused with a reason that the manual lists. Arguments: address, manual. */
public class DynamicSettings {
    public static void main(String[] arguments) throws Exception {
        String manual = java.nio.file.Files.readString(java.nio.file.Path.of(arguments[1]));
        List<String> refusals = manual.lines().filter(line -> line.contains("| refused: ")).toList();
        ConfigResource broker = new ConfigResource(ConfigResource.Type.BROKER, "1");
        int stored = 0, refused = 0, wrong = 0;
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", arguments[0]))) {
            for (ConfigDef.ConfigKey key : new TreeMap<>(DynamicConfig.Broker.configKeys()).values()) {
                String value = key.hasDefault() && key.defaultValue != null ? ConfigDef.convertToString(key.defaultValue, key.type) : "1000000";
                String family = "`" + key.name.split("\\.")[0] + ".*`";
                boolean isListed = refusals.stream().anyMatch(row -> row.contains("`" + key.name + "`") || row.contains(family));
                String result;
                try {
                    // With eligible leader replicas, Kafka takes this one only for all brokers.
                    ConfigResource of = key.name.equals("min.insync.replicas") ? new ConfigResource(ConfigResource.Type.BROKER, "") : broker;
                    AlterConfigOp set = new AlterConfigOp(new ConfigEntry(key.name, value), AlterConfigOp.OpType.SET);
                    admin.incrementalAlterConfigs(Map.of(of, List.of(set))).all().get();
                    ConfigEntry entry = admin.describeConfigs(List.of(broker)).all().get().get(broker).get(key.name);
                    boolean isStored = entry != null && value.equals(entry.value()) && entry.source().name().startsWith("DYNAMIC") && !entry.isReadOnly();
                    result = isStored && !isListed ? null : "is described as " + entry;
                    stored++;
                } catch (ExecutionException error) {
                    String message = error.getCause().getMessage();
                    result = isListed && message.contains("cannot be changed while the broker is running: ") ? null : message;
                    refused++;
                }
                if (result != null) {
                    System.out.println("WRONG: " + key.name + "=" + value + ": " + result);
                    wrong++;
                }
            }
        }
        System.out.println(stored + " settings are stored, " + refused + " are refused, " + wrong + " are wrong");
        System.exit(wrong == 0 && stored > 0 ? 0 : 1);
    }
}
