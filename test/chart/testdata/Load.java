import java.io.FileReader;
import java.time.Duration;
import java.util.BitSet;
import java.util.HashMap;
import java.util.List;
import java.util.Properties;
import java.util.Scanner;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.IntegerDeserializer;
import org.apache.kafka.common.serialization.IntegerSerializer;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * An idempotent producer of numbered records and a group of two, with the settings in the file args[0]. When standard input ends, it
 * exits with 0 if every record was acknowledged, was read, and has one offset.
 */
public class Load {
    static final HashMap<Integer, String> places = new HashMap<>();
    static final BitSet read = new BitSet();
    static final AtomicInteger faults = new AtomicInteger();

    public static void main(String[] args) throws Exception {
        var config = new Properties();
        config.load(new FileReader(args[0]));
        config.putAll(java.util.Map.of("enable.idempotence", "true", "group.id", "billing", "auto.offset.reset", "earliest"));
        config.put("max.block.ms", "300000"); // On a busy host, the first handshake and login can take over a minute.
        for (int i = 0; i < 2; i++) {
            new Thread(() -> consume(config)).start();
        }
        Thread input = new Thread(() -> new Scanner(System.in).hasNext());
        input.start();
        int sent = 0;
        try (var producer = new KafkaProducer<>(config, new IntegerSerializer(), new StringSerializer())) {
            for (; input.isAlive(); Thread.sleep(10)) {
                int number = sent++;
                producer.send(new ProducerRecord<>("orders", number, "x".repeat(1000)), (at, error) -> {
                    if (error != null) {
                        fault("record " + number + ": " + error);
                    } else {
                        place(number, at.partition(), at.offset());
                    }
                });
            }
        } catch (RuntimeException error) {
            fault("producer: " + error);
        }
        for (int i = 0; i < 1200 && countRead() < sent; i++) {
            Thread.sleep(100);
        }
        System.out.println(sent + " records sent, " + countRead() + " read, " + faults + " faults");
        System.exit(sent > 0 && countRead() == sent && faults.get() == 0 ? 0 : 1);
    }

    static void consume(Properties config) {
        try (var consumer = new KafkaConsumer<>(config, new IntegerDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("orders"));
            while (true) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    place(record.key(), record.partition(), record.offset());
                    markRead(record.key());
                }
            }
        } catch (RuntimeException error) {
            fault("consumer: " + error);
        }
    }

    static synchronized void place(int number, int partition, long offset) {
        String place = partition + "@" + offset, before = places.put(number, place);
        if (before != null && !before.equals(place)) {
            fault("record " + number + " is at " + before + " and at " + place);
        }
    }

    static synchronized void markRead(int number) {
        if (read.isEmpty()) {
            System.out.println("reading");
        }
        read.set(number);
    }

    static synchronized int countRead() {
        return read.cardinality();
    }

    static void fault(String text) {
        faults.incrementAndGet();
        System.out.println(text);
    }
}
