import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.AtomicReference;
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
 * produce BOOTSTRAP RECORDS                   records a second
 * consume BOOTSTRAP RECORDS                   records a second
 * committed BOOTSTRAP                         the number of records that read_committed finds
 * </pre>
 *
 * Its arguments are client settings, as KEY=VALUE.
 */
public class Load {
    static final String TOPIC = "perf";
    static final byte[] VALUE = new byte[100];
    static final int RECORDS_PER_TRANSACTION = 100;
    static final long WAIT_TIMEOUT_S = 300;
    static final Map<String, KafkaProducer<byte[], byte[]>> transactional = new HashMap<>();
    static final Map<String, Object> settings = new HashMap<>();

    public static void main(String[] arguments) throws Exception {
        for (var argument : arguments) settings.put(argument.split("=", 2)[0], argument.split("=", 2)[1]);
        for (var words = new Scanner(System.in); words.hasNext(); ) {
            String command = words.next(), bootstrap = words.next();
            System.out.println(switch (command) {
                case "transactions" -> transactions(bootstrap, words.nextInt(), words.nextInt());
                case "produce" -> produce(bootstrap, words.nextInt());
                case "consume" -> {
                    long began = System.nanoTime();
                    yield read(bootstrap, "read_uncommitted", words.nextInt()) / secondsSince(began);
                }
                case "committed" -> read(bootstrap, "read_committed", Long.MAX_VALUE);
                default -> throw new IllegalArgumentException(command);
            });
        }
    }

    static double secondsSince(long began) {
        return (System.nanoTime() - began) / 1e9;
    }

    static Map<String, Object> withSettings(Map<String, Object> properties) {
        var all = new HashMap<>(settings);
        all.putAll(properties);
        return all;
    }

    static KafkaProducer<byte[], byte[]> producer(Map<String, Object> properties) {
        return new KafkaProducer<>(withSettings(properties), new ByteArraySerializer(), new ByteArraySerializer());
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

    static double produce(String bootstrap, int records) throws Exception {
        try (var producer = producer(Map.of("bootstrap.servers", bootstrap))) {
            var record = new ProducerRecord<byte[], byte[]>(TOPIC, 0, null, VALUE);
            var failure = new AtomicReference<Exception>();
            producer.send(record).get();
            long began = System.nanoTime();
            for (int sent = 0; sent < records; sent++) producer.send(record, (metadata, error) -> failure.compareAndSet(null, error));
            producer.flush();
            if (failure.get() != null) throw failure.get();
            return records / secondsSince(began);
        }
    }

    /** Reads from the start until it has this many records or the topic ends, and returns their number. */
    static long read(String bootstrap, String isolation, long records) {
        Map<String, Object> properties = Map.of("bootstrap.servers", bootstrap, "isolation.level", isolation, "auto.offset.reset", "earliest", "fetch.max.wait.ms", 0);
        try (var consumer = new KafkaConsumer<>(withSettings(properties), new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.assign(consumer.partitionsFor(TOPIC).stream().map(one -> new TopicPartition(TOPIC, one.partition())).toList());
            var ends = consumer.endOffsets(consumer.assignment());
            long found = 0, began = System.nanoTime();
            while (found < records && ends.keySet().stream().anyMatch(one -> consumer.position(one) < ends.get(one))) {
                if (secondsSince(began) > WAIT_TIMEOUT_S) throw new IllegalStateException("only " + found + " records came");
                found += consumer.poll(Duration.ofMillis(100)).count();
            }
            return found;
        }
    }
}
