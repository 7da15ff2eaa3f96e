import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Produced;

/** The Java clients that move: consume BROKERS GROUP TOPIC PROTOCOL COUNT, or count BROKERS ID INPUT OUTPUT STATE_DIR. */
public class Move {
    public static void main(String[] args) throws Exception {
        if (args[0].equals("consume")) {
            consume(args[1], args[2], args[3], args[4], Integer.parseInt(args[5]));
        } else {
            count(args[1], args[2], args[3], args[4], args[5]);
        }
    }

    /** Prints so many values, commits and leaves. With a count of 0 it commits each record, and reads up to the value "end". */
    static void consume(String brokers, String group, String topic, String protocol, int count) {
        var out = System.out;
        System.setOut(System.err); // where the client logs
        Map<String, Object> config = Map.of("bootstrap.servers", brokers, "group.id", group, "group.protocol", protocol,
            "auto.offset.reset", "earliest", "enable.auto.commit", "false", "max.poll.records", "1", "client.id", "moving");
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(topic));
            int read = 0;
            for (boolean done = false; !done;) {
                for (var record : consumer.poll(Duration.ofMillis(200))) {
                    out.println(record.value());
                    done = ++read == count || record.value().equals("end");
                    if (count == 0) {
                        consumer.commitAsync();
                    }
                }
            }
            if (count > 0) {
                consumer.commitSync();
            }
        }
    }

    /** Counts words, through a repartition topic and a changelog, until the standard input ends. */
    static void count(String brokers, String id, String input, String output, String stateDir) throws Exception {
        var config = new Properties();
        config.putAll(Map.of("bootstrap.servers", brokers, "application.id", id, "processing.guarantee", "exactly_once_v2",
            "state.dir", stateDir, "statestore.cache.max.bytes", "0", "consumer.session.timeout.ms", "6000"));
        var builder = new StreamsBuilder();
        builder.stream(input, Consumed.with(Serdes.String(), Serdes.String()))
            .groupBy((key, word) -> word, Grouped.with(Serdes.String(), Serdes.String()))
            .count()
            .toStream()
            .mapValues((word, count) -> word + " " + count)
            .to(output, Produced.with(Serdes.String(), Serdes.String()));
        try (var streams = new KafkaStreams(builder.build(), config)) {
            streams.start();
            System.in.readAllBytes();
        }
    }
}
