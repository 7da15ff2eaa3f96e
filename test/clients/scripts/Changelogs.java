import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.Callable;
import java.util.concurrent.CopyOnWriteArrayList;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ListOffsetsResult.ListOffsetsResultInfo;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.connect.cli.ConnectDistributed;
import org.apache.kafka.connect.connector.Task;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.runtime.Connect;
import org.apache.kafka.connect.runtime.distributed.DistributedHerder;
import org.apache.kafka.connect.source.SourceConnector;
import org.apache.kafka.connect.source.SourceRecord;
import org.apache.kafka.connect.source.SourceTask;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StoreQueryParameters;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.state.QueryableStoreTypes;
import org.apache.kafka.streams.state.Stores;

/** Kafka Streams and Kafka Connect, whose state is in compacted topics: each is stopped, loses what it had, and goes on. */
public class Changelogs {
    static final int KEYS = 50;
    static final int EACH = 40;
    static String address;
    static String name;

    public static void main(String[] args) throws Exception {
        address = args[0];
        name = args[1];
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", address))) {
            admin.createTopics(List.of(new NewTopic(name, 2, (short) 1))).all().get();
            if (args[2].equals("streams")) {
                streams();
            } else {
                connect(admin);
            }
        }
        System.exit(0);
    }

    static void streams() throws Exception {
        for (int round = 1; round <= 2; round++) {
            produce();
            KafkaStreams app = counter(round);
            app.start();
            long each = (long) round * EACH;
            eventually("streams round " + round + ": each of " + KEYS + " keys is counted " + each + " times", () -> counts(app).equals(expected(each)));
            app.close(Duration.ofSeconds(30));
        }
    }

    /** The counts go through a repartition topic, from which Streams deletes what it has read, and are kept in a changelog. */
    static KafkaStreams counter(int round) throws Exception {
        StreamsBuilder builder = new StreamsBuilder();
        builder.<String, String>stream(name).groupBy((key, value) -> value)
            .count(Materialized.<String, Long>as(Stores.inMemoryKeyValueStore("counts")).withKeySerde(Serdes.String()).withValueSerde(Serdes.Long())
                .withLoggingEnabled(Map.of("max.compaction.lag.ms", "1")));
        Properties config = new Properties();
        config.put("bootstrap.servers", address);
        config.put("application.id", name);
        config.put("default.key.serde", Serdes.StringSerde.class);
        config.put("default.value.serde", Serdes.StringSerde.class);
        config.put("state.dir", Files.createTempDirectory(Path.of(System.getProperty("java.io.tmpdir")), "streams" + round).toString());
        config.put("commit.interval.ms", 100);
        config.put("session.timeout.ms", 6000); // a member that stops does not say so
        config.put("repartition.purge.interval.ms", 100);
        return new KafkaStreams(builder.build(), config);
    }

    static void produce() {
        try (KafkaProducer<String, String> producer = new KafkaProducer<>(Map.of("bootstrap.servers", address), new StringSerializer(), new StringSerializer())) {
            for (int i = 0; i < KEYS * EACH; i++) {
                producer.send(new ProducerRecord<>(name, "k" + i, "word" + i % KEYS));
            }
        }
    }

    static Map<String, Long> expected(long each) {
        Map<String, Long> counts = new HashMap<>();
        for (int i = 0; i < KEYS; i++) {
            counts.put("word" + i, each);
        }
        return counts;
    }

    static Map<String, Long> counts(KafkaStreams app) {
        Map<String, Long> counts = new HashMap<>();
        if (app.state() == KafkaStreams.State.RUNNING) {
            try (var all = app.store(StoreQueryParameters.fromNameAndType("counts", QueryableStoreTypes.<String, Long>keyValueStore())).all()) {
                all.forEachRemaining(entry -> counts.put(entry.key, entry.value));
            }
        }
        return counts;
    }

    static void connect(Admin admin) throws Exception {
        for (int round = 1; round <= 2; round++) {
            Connect<DistributedHerder> worker = new ConnectDistributed().startConnect(Map.ofEntries(
                Map.entry("bootstrap.servers", address), Map.entry("group.id", name), Map.entry("listeners", "http://127.0.0.1:0"),
                Map.entry("key.converter", "org.apache.kafka.connect.json.JsonConverter"),
                Map.entry("value.converter", "org.apache.kafka.connect.json.JsonConverter"),
                Map.entry("config.storage.topic", name + "-configs"), Map.entry("config.storage.replication.factor", "1"),
                Map.entry("offset.storage.topic", name + "-offsets"), Map.entry("offset.storage.replication.factor", "1"),
                Map.entry("status.storage.topic", name + "-status"), Map.entry("status.storage.replication.factor", "1"),
                Map.entry("offset.flush.interval.ms", "100")));
            DistributedHerder herder = worker.herder();
            if (round == 1) {
                eventually("connect takes a connector", () -> {
                    herder.putConnectorConfig("numbers", Map.of("name", "numbers", "connector.class", Numbers.class.getName(), "topic", name), true, (error, made) -> { });
                    return herder.connectors().contains("numbers");
                });
            }
            long enough = round * 1000L;
            eventually("connect round " + round + ": its task has sent " + enough + " records", () -> end(admin) >= enough);
            worker.stop();
            worker.awaitStop();
        }
        // Each start says where it began: 0, then an offset that the first one committed.
        System.out.println((Counting.began.size() == 2 && Counting.began.get(0) == 0 && Counting.began.get(1) >= 1000 ? "ok" : "FAIL")
            + " connect goes on where it was: " + Counting.began);
    }

    static long end(Admin admin) throws Exception {
        TopicPartition partition = new TopicPartition(name, 0);
        ListOffsetsResultInfo latest = admin.listOffsets(Map.of(partition, OffsetSpec.latest())).partitionResult(partition).get();
        return latest.offset();
    }

    /** A source of the numbers from 0 on. */
    public static class Numbers extends SourceConnector {
        private Map<String, String> config;

        @Override public String version() { return "1"; }
        @Override public void start(Map<String, String> config) { this.config = config; }
        @Override public void stop() { }
        @Override public Class<? extends Task> taskClass() { return Counting.class; }
        @Override public List<Map<String, String>> taskConfigs(int most) { return List.of(config); }
        @Override public ConfigDef config() { return new ConfigDef(); }
    }

    /** The one task of Numbers: a hundred at a time, a thousand a start. */
    public static class Counting extends SourceTask {
        static final List<Long> began = new CopyOnWriteArrayList<>();
        private String topic;
        private long next;
        private long last;

        @Override public String version() { return "1"; }
        @Override public void stop() { }

        @Override public void start(Map<String, String> config) {
            topic = config.get("topic");
            Map<String, Object> offset = context.offsetStorageReader().offset(Map.of("of", "numbers"));
            next = offset == null ? 0 : (Long) offset.get("next");
            last = next + 1000;
            began.add(next);
        }

        @Override public List<SourceRecord> poll() throws InterruptedException {
            if (next >= last) {
                Thread.sleep(100);
                return null;
            }
            List<SourceRecord> records = new ArrayList<>();
            for (int i = 0; i < 100; i++) {
                next++;
                records.add(new SourceRecord(Map.of("of", "numbers"), Map.of("next", next), topic, 0, Schema.INT64_SCHEMA, next - 1));
            }
            return records;
        }
    }

    static void eventually(String what, Callable<Boolean> holds) throws Exception {
        Exception last = null;
        for (long until = System.nanoTime() + Duration.ofMinutes(2).toNanos(); System.nanoTime() < until; Thread.sleep(100)) {
            try {
                if (holds.call()) {
                    System.out.println("ok " + what);
                    return;
                }
            } catch (Exception e) {
                last = e;
            }
        }
        System.out.println("FAIL " + what + ": " + last);
        System.exit(1);
    }
}
