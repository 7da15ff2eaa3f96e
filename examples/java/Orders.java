// Produces to the topic orders, or consumes it in the group billing. docs/applications.md says how to run it.

import java.io.FileReader;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class Orders {
    static volatile boolean running = true;

    static Properties connection() throws IOException {
        var config = new Properties();
        config.put("bootstrap.servers", System.getenv().getOrDefault("KAFKA_BROKERS", "localhost:9092"));
        if (System.getenv("KAFKA_CONFIG") != null) {
            try (var file = new FileReader(System.getenv("KAFKA_CONFIG"))) {
                config.load(file);
            }
        }
        return config;
    }

    static void produce(Properties config, String key, String value) throws Exception {
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            producer.send(new ProducerRecord<>("orders", key, value)).get(); // Throws unless the record is stored.
        }
    }

    static void consume(Properties config) {
        config.put("group.id", "billing");
        config.put("auto.offset.reset", "earliest");
        config.put("enable.auto.commit", "false");
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("orders"));
            while (running) {
                var records = consumer.poll(Duration.ofSeconds(1));
                records.forEach(record -> System.out.println(record.key() + " " + record.value()));
                if (!records.isEmpty()) {
                    consumer.commitSync();
                }
            }
        }
    }

    public static void main(String[] args) throws Exception {
        System.setProperty("org.slf4j.simpleLogger.defaultLogLevel", "warn");
        if (args.length == 3 && args[0].equals("produce")) {
            produce(connection(), args[1], args[2]);
        } else if (args.length == 1 && args[0].equals("consume")) {
            // At SIGINT or SIGTERM, the JVM waits until the consumer has left its group.
            var closed = new CompletableFuture<Void>();
            Runtime.getRuntime().addShutdownHook(new Thread(() -> {
                running = false;
                closed.join();
            }));
            try {
                consume(connection());
            } finally {
                closed.complete(null);
            }
        } else {
            System.err.println("usage: Orders.java produce KEY VALUE | consume");
            System.exit(2);
        }
    }
}
