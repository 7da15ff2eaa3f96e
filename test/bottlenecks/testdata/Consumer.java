import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;

/** A consumer on Apache Kafka's clients, with the arguments of consumer.py. app.kind may also be streams or share. */
public class Consumer {
    static final Properties settings = new Properties();
    static final Duration POLL = Duration.ofMillis(200);

    public static void main(String[] args) throws Exception {
        settings.put("bootstrap.servers", args[0]);
        for (String setting : List.of(args).subList(3, args.length)) {
            settings.put(setting.split("=", 2)[0], setting.split("=", 2)[1]);
        }
        switch (settings.getProperty("app.kind", "")) {
            case "streams" -> stream(args[1], args[2]);
            case "share" -> share(args[1], args[2]);
            default -> consume(args[1], args[2]);
        }
    }

    static long millis(String name) {
        return (long) (1000 * Double.parseDouble(settings.getProperty(name, "0")));
    }

    static void work() {
        try {
            Thread.sleep(millis("app.work"));
        } catch (InterruptedException e) {
            throw new IllegalStateException(e);
        }
    }

    static void stream(String group, String topic) {
        settings.put("application.id", group);
        var builder = new StreamsBuilder();
        builder.stream(topic, Consumed.with(Serdes.ByteArray(), Serdes.ByteArray())).foreach((key, value) -> work());
        new KafkaStreams(builder.build(), settings).start();
    }

    static void share(String group, String topic) {
        settings.put("group.id", group);
        try (var consumer = new KafkaShareConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.subscribe(List.of(topic));
            while (true) {
                consumer.poll(POLL).forEach(record -> work());
            }
        }
    }

    static void consume(String group, String topic) {
        long period = millis("app.commit"), due = System.currentTimeMillis() + period;
        settings.put("group.id", group);
        settings.putIfAbsent("auto.offset.reset", "earliest");
        settings.putIfAbsent("enable.auto.commit", String.valueOf(period == 0));
        Map<TopicPartition, OffsetAndMetadata> positions = new HashMap<>();

        try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.subscribe(List.of(topic));
            while (true) {
                var records = consumer.poll(POLL);
                for (var partition : records.partitions()) {
                    for (var record : records.records(partition)) {
                        if ((record.partition() + ":" + record.offset()).equals(settings.get("app.poison"))) {
                            consumer.seek(partition, record.offset());
                            break;
                        }
                        var last = positions.put(partition, new OffsetAndMetadata(record.offset() + 1));
                        if (last != null && record.offset() > last.offset()) {
                            System.out.println("skipped " + (record.offset() - last.offset()));
                        }
                        work();
                    }
                }
                if (period > 0 && System.currentTimeMillis() >= due) {
                    consumer.commitSync(positions);
                    due = System.currentTimeMillis() + period;
                }
            }
        }
    }
}
