import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Kafka's Java client in one JVM, so that it warms up once for all turns and both systems. It answers each line of standard input with a line of numbers:
 *
 * <pre>
 * transactions BOOTSTRAP PRODUCERS SECONDS    transactions a second, their p99 in ms, their number
 * committed BOOTSTRAP                         the number of records that read_committed finds
 * </pre>
 */
public class Load {
    static final String TOPIC = "perf";
    static final byte[] VALUE = new byte[100];
    static final int RECORDS_PER_TRANSACTION = 100;
    static final long WAIT_TIMEOUT_S = 300;
    static final Map<String, KafkaProducer<byte[], byte[]>> transactional = new HashMap<>();

    public static void main(String[] arguments) throws Exception {
        for (var words = new Scanner(System.in); words.hasNext(); ) {
            String command = words.next(), bootstrap = words.next();
            System.out.println(switch (command) {
                case "transactions" -> transactions(bootstrap, words.nextInt(), words.nextInt());
                case "committed" -> committed(bootstrap);
                default -> throw new IllegalArgumentException(command);
            });
        }
    }

    static double secondsSince(long began) {
        return (System.nanoTime() - began) / 1e9;
    }

    static KafkaProducer<byte[], byte[]> producer(Map<String, Object> properties) {
        return new KafkaProducer<>(properties, new ByteArraySerializer(), new ByteArraySerializer());
    }

    static String transactions(String bootstrap, int producers, int seconds) throws Exception {
        List<Callable<List<Double>>> tasks = new ArrayList<>();
        for (int number = 0; number < producers; number++) {
            int partition = number;
            var producer = transactional.computeIfAbsent(bootstrap + "/" + number, key -> {
                var created = producer(Map.of("bootstrap.servers", bootstrap, "transactional.id", "load-" + partition));
                created.initTransactions();
                return created;
            });
            tasks.add(() -> transact(producer, partition, seconds));
        }
        var threads = Executors.newFixedThreadPool(producers);
        long began = System.nanoTime();
        var results = threads.invokeAll(tasks);
        double took = secondsSince(began);
        threads.shutdown();
        List<Double> latencies = new ArrayList<>();
        for (var result : results) latencies.addAll(result.get());
        latencies.sort(null);
        return latencies.size() / took + " " + latencies.get((int) Math.ceil(latencies.size() * 0.99) - 1) + " " + latencies.size();
    }

    /** The milliseconds from the start of each transaction until its commit returns. */
    static List<Double> transact(KafkaProducer<byte[], byte[]> producer, int partition, int seconds) {
        List<Double> latencies = new ArrayList<>();
        for (long first = System.nanoTime(); secondsSince(first) < seconds; ) {
            long began = System.nanoTime();
            producer.beginTransaction();
            for (int sent = 0; sent < RECORDS_PER_TRANSACTION; sent++) producer.send(new ProducerRecord<>(TOPIC, partition, null, VALUE));
            producer.commitTransaction();
            latencies.add(secondsSince(began) * 1000);
        }
        return latencies;
    }

    static long committed(String bootstrap) {
        Map<String, Object> properties = Map.of("bootstrap.servers", bootstrap, "isolation.level", "read_committed", "auto.offset.reset", "earliest", "fetch.max.wait.ms", 0);
        try (var consumer = new KafkaConsumer<>(properties, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.assign(consumer.partitionsFor(TOPIC).stream().map(one -> new TopicPartition(TOPIC, one.partition())).toList());
            var ends = consumer.endOffsets(consumer.assignment());
            long found = 0, began = System.nanoTime();
            while (ends.keySet().stream().anyMatch(one -> consumer.position(one) < ends.get(one))) {
                if (secondsSince(began) > WAIT_TIMEOUT_S) throw new IllegalStateException("only " + found + " records came");
                found += consumer.poll(Duration.ofMillis(100)).count();
            }
            return found;
        }
    }
}
