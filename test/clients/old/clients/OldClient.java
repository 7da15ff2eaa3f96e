import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** kafka-clients 0.10 as an old client; old/doc.go says what it reads and prints. */
public class OldClient {
    private static volatile boolean ended;

    public static void main(String[] args) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        Thread consumer = new Thread(() -> consume(args));
        consumer.start();
        produce(args);
        ended = true;
        consumer.join();
    }

    private static Properties config(String[] args, Map<String, String> more) {
        Properties config = new Properties();
        config.put("bootstrap.servers", args[0]);
        config.put("client.id", args[1]);
        config.putAll(more);
        return config;
    }

    private static void consume(String[] args) {
        Properties config = config(args, Map.of("group.id", args[1], "auto.offset.reset", "earliest", "auto.commit.interval.ms", "500"));
        try (KafkaConsumer<String, String> consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(Arrays.asList(args).subList(2, args.length));
            while (!ended) {
                for (ConsumerRecord<String, String> r : consumer.poll(200)) {
                    System.out.println(String.join(" ", "record", r.topic(), "" + r.partition(), "" + r.offset(), r.key(), r.value()));
                }
            }
        }
    }

    private static void produce(String[] args) throws IOException, InterruptedException {
        Map<String, KafkaProducer<String, String>> producers = new HashMap<>();
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            String[] words = line.split(" ");
            KafkaProducer<String, String> producer = producers.computeIfAbsent(words[2], codec -> new KafkaProducer<>(
                config(args, Map.of("acks", "all", "linger.ms", "10", "compression.type", codec)),
                new StringSerializer(), new StringSerializer()));
            List<Future<RecordMetadata>> sent = new ArrayList<>();
            for (int i = 3; i < words.length; i += 2) {
                sent.add(producer.send(new ProducerRecord<>(words[0], Integer.valueOf(words[1]), words[i], words[i + 1])));
            }
            try {
                for (Future<RecordMetadata> result : sent) {
                    result.get();
                }
                System.out.println("ok");
            } catch (ExecutionException e) {
                System.out.println("failed " + e.getCause());
            }
        }
        producers.values().forEach(KafkaProducer::close);
    }
}
