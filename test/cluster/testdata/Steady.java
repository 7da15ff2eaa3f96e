import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Apache Kafka's producers and consumers under the nemesis; realclients_test.go describes the arguments and the output. */
public class Steady {
    public static void main(String[] args) throws Exception {
        String brokers = args[0], topic = args[1];
        Map<String, Object> config = Map.of("bootstrap.servers", brokers);
        var producers = new ArrayList<KafkaProducer<byte[], byte[]>>();
        for (int i = 0; i < Integer.parseInt(args[2]); i++) {
            producers.add(new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer()));
            new Thread(() -> consume(brokers, topic)).start();
        }
        produce(producers, topic, HexFormat.of().parseHex(args[3]));
    }

    static void produce(List<KafkaProducer<byte[], byte[]>> producers, String topic, byte[] prefix) throws Exception {
        Thread input = new Thread(() -> new Scanner(System.in).hasNext());
        input.start();
        for (int number = 100; input.isAlive(); Thread.sleep(250)) {
            for (int partition = 0; partition < producers.size(); partition++, number += 100) {
                byte[] value = ByteBuffer.allocate(prefix.length + 4).put(prefix).putInt(number).array();
                producers.get(partition).send(new ProducerRecord<>(topic, partition, null, value), (at, error) -> {
                    if (error == null) {
                        print("acked", at.partition(), at.offset(), value);
                    } else {
                        System.out.println("failed " + error);
                    }
                });
            }
        }
        producers.forEach(KafkaProducer::close);
        System.out.println("flushed");
    }

    static void consume(String brokers, String topic) {
        Map<String, Object> config = Map.of("bootstrap.servers", brokers, "group.id", topic + "-java", "auto.offset.reset", "earliest");
        try (var consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.subscribe(List.of(topic));
            while (true) {
                try {
                    consumer.poll(Duration.ofSeconds(1)).forEach(r -> print("read", r.partition(), r.offset(), r.value()));
                } catch (RuntimeException error) {
                    System.out.println("failed " + error);
                }
            }
        }
    }

    static void print(String event, int partition, long offset, byte[] value) {
        System.out.println(event + " " + partition + " " + offset + " " + HexFormat.of().formatHex(value));
    }
}
