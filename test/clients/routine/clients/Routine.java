import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Apache Kafka's own client in the routine; routine/doc.go says what it reads and prints. */
public class Routine {
    public static void main(String[] args) throws Exception {
        Properties config = new Properties();
        config.put("bootstrap.servers", args[1]);
        config.put("client.id", args[2]);
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        if (args[0].equals("produce")) {
            produce(config, input);
        } else {
            consume(config, input, args[3], List.of(args).subList(4, args.length));
        }
    }

    static void produce(Properties config, BufferedReader input) throws Exception {
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            for (String line; (line = input.readLine()) != null; ) {
                String[] words = line.split(" ");
                for (int i = 0; i < words.length; i += 4) {
                    String value = words[i + 3];
                    producer.send(new ProducerRecord<>(words[i], Integer.parseInt(words[i + 1]), words[i + 2], value),
                        (stored, error) -> System.out.println(error == null ? "ok " + value : "failed " + value + " " + error));
                }
            }
        }
    }

    static void consume(Properties config, BufferedReader input, String group, List<String> topics) throws Exception {
        config.put("group.id", group);
        config.put("auto.offset.reset", "earliest");
        Thread awaitEnd = new Thread(() -> input.lines().count());
        awaitEnd.setDaemon(true);
        awaitEnd.start();
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(topics);
            while (awaitEnd.isAlive()) {
                for (var r : consumer.poll(Duration.ofMillis(500))) {
                    System.out.println("record " + r.topic() + " " + r.partition() + " " + r.offset() + " " + r.value());
                }
            }
        }
    }
}
