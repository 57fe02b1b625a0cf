import java.io.FileReader;
import java.time.Duration;
import java.util.List;
import java.util.Properties;
import java.util.Scanner;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** For each line `FILE SECONDS`, produces for that long with these client properties, and reads the last record. Prints "ok" or the error. */
public class RoundTrip {
    public static void main(String[] arguments) throws Exception {
        for (var words = new Scanner(System.in); words.hasNext(); ) {
            var properties = new Properties();
            try (var file = new FileReader(words.next())) {
                properties.load(file);
                System.out.println(roundTrip(properties, words.nextInt()));
            } catch (Exception error) {
                System.out.println((error + " " + error.getCause()).replace('\n', ' '));
            }
        }
    }

    static String roundTrip(Properties properties, int seconds) throws Exception {
        properties.put("enable.idempotence", "false");
        properties.put("retries", "0");
        try (var producer = new KafkaProducer<>(properties, new StringSerializer(), new StringSerializer());
             var consumer = new KafkaConsumer<>(properties, new StringDeserializer(), new StringDeserializer())) {
            var record = new ProducerRecord<String, String>("secure", "ok");
            long offset = producer.send(record).get().offset();
            for (long began = System.nanoTime(); System.nanoTime() - began < seconds * 1e9; Thread.sleep(50)) {
                offset = producer.send(record).get().offset();
            }
            var partition = new TopicPartition(record.topic(), 0);
            consumer.assign(List.of(partition));
            consumer.seek(partition, offset);
            return consumer.poll(Duration.ofSeconds(60)).iterator().next().value();
        }
    }
}
