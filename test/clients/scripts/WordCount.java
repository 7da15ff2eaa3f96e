import java.nio.file.Files;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.Callable;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.StreamsGroupDescription;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.GroupState;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.LongDeserializer;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.state.Stores;

/**
 * WordCount ADDRESS APPLICATION GUARANTEE run counts words in a streams group, with two threads. With check in place of run,
 * it starts two such processes with a standby, and kills one while lines arrive.
 */
public class WordCount {
    static final int PARTITIONS = 4;
    static final int WORDS = 20;
    static String address;
    static String name;
    static String guarantee;

    static final AtomicLong lines = new AtomicLong();
    static final Map<String, Long> counts = new HashMap<>();
    static volatile boolean feeding = true;
    static KafkaConsumer<String, Long> results;

    public static void main(String[] args) throws Exception {
        address = args[0];
        name = args[1];
        guarantee = args[2];
        if (args[3].equals("run")) {
            run();
            return;
        }
        Runtime.getRuntime().addShutdownHook(new Thread(() -> ProcessHandle.current().children().forEach(ProcessHandle::destroyForcibly)));
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", address))) {
            check(admin);
        } catch (Exception e) {
            fail(e.toString());
        }
        System.exit(0);
    }

    static void run() throws Exception {
        StreamsBuilder builder = new StreamsBuilder();
        builder.<String, String>stream(name + "-lines").flatMapValues(line -> List.of(line.split(" "))).groupBy((key, word) -> word)
            .count(Materialized.<String, Long>as(Stores.inMemoryKeyValueStore("counts")).withKeySerde(Serdes.String()).withCachingDisabled())
            .toStream().to(name + "-totals", Produced.with(Serdes.String(), Serdes.Long()));
        Properties config = new Properties();
        config.putAll(Map.of("bootstrap.servers", address, "application.id", name, "group.protocol", "streams",
            "processing.guarantee", guarantee, "num.stream.threads", 2, "commit.interval.ms", 200,
            "default.key.serde", Serdes.StringSerde.class, "default.value.serde", Serdes.StringSerde.class,
            "state.dir", Files.createTempDirectory("state").toString(), "application.server", "localhost:" + (1 + ProcessHandle.current().pid() % 65535)));
        KafkaStreams app = new KafkaStreams(builder.build(), config);
        Runtime.getRuntime().addShutdownHook(new Thread(app::close));
        app.start();
    }

    static void check(Admin admin) throws Exception {
        admin.createTopics(List.of(new NewTopic(name + "-lines", PARTITIONS, (short) 1), new NewTopic(name + "-totals", 1, (short) 1))).all().get();
        List<AlterConfigOp> configs = new ArrayList<>();
        Map.of("streams.num.standby.replicas", "1", "streams.session.timeout.ms", "6000", "streams.heartbeat.interval.ms", "1000")
            .forEach((key, value) -> configs.add(new AlterConfigOp(new ConfigEntry(key, value), AlterConfigOp.OpType.SET)));
        admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, name), configs)).all().get();
        results = new KafkaConsumer<>(Map.of("bootstrap.servers", address, "isolation.level", "read_committed", "auto.offset.reset", "earliest"),
            new StringDeserializer(), new LongDeserializer());
        results.assign(List.of(new TopicPartition(name + "-totals", 0)));
        Thread feeder = new Thread(WordCount::feed);
        feeder.start();

        Process doomed = start();
        eventually("one process has all tasks", () -> tasks(admin).equals("2 members, 8 active, 0 standby") && counted(1));
        start();
        eventually("two share them, with standbys", () -> tasks(admin).equals("4 members, 8 active, 4 standby"));
        long shared = lines.get() + 200;
        eventually("both count", () -> counted(shared));
        doomed.destroyForcibly().waitFor();
        long killed = lines.get() + 200;
        eventually("the other takes over from a killed one", () -> tasks(admin).equals("2 members, 8 active, 0 standby") && counted(killed));
        feeding = false;
        feeder.join();
        eventually("each word is counted " + lines + " times", () -> counted(lines.get()));
        if (exact() && !counts.values().stream().allMatch(n -> n == lines.get())) {
            fail("of " + lines + " lines, the counts are " + counts);
        }
    }

    static boolean exact() {
        return guarantee.equals("exactly_once_v2");
    }

    static Process start() throws Exception {
        return new ProcessBuilder("java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Djava.io.tmpdir=" + System.getProperty("java.io.tmpdir"),
            "-cp", System.getProperty("java.class.path"), "WordCount", address, name, guarantee, "run").inheritIO().start();
    }

    /** Every line has every word once. */
    static void feed() {
        StringBuilder line = new StringBuilder();
        for (int i = 0; i < WORDS; i++) {
            line.append("word").append(i).append(' ');
        }
        try (KafkaProducer<String, String> producer = new KafkaProducer<>(Map.of("bootstrap.servers", address), new StringSerializer(), new StringSerializer())) {
            for (; feeding; Thread.sleep(10)) {
                producer.send(new ProducerRecord<>(name + "-lines", (int) (lines.get() % PARTITIONS), null, line.toString())).get();
                lines.incrementAndGet();
            }
        } catch (Exception e) {
            fail(e.toString());
        }
    }

    static String tasks(Admin admin) throws Exception {
        StreamsGroupDescription group = admin.describeStreamsGroups(List.of(name)).all().get().get(name);
        int active = group.members().stream().flatMap(m -> m.assignment().activeTasks().stream()).mapToInt(t -> t.partitions().size()).sum();
        int standby = group.members().stream().flatMap(m -> m.assignment().standbyTasks().stream()).mapToInt(t -> t.partitions().size()).sum();
        return group.groupState() == GroupState.STABLE ? group.members().size() + " members, " + active + " active, " + standby + " standby" : "unstable";
    }

    /** Reads on, and says whether every word has reached a count. Exactly once, each total is one more than the last. */
    static boolean counted(long least) {
        for (var records = results.poll(Duration.ofMillis(100)); !records.isEmpty(); records = results.poll(Duration.ZERO)) {
            for (ConsumerRecord<String, Long> r : records) {
                long before = counts.getOrDefault(r.key(), 0L);
                if (exact() && r.value() != before + 1) {
                    fail(r.key() + " goes from " + before + " to " + r.value());
                }
                counts.put(r.key(), r.value());
            }
        }
        return counts.size() == WORDS && counts.values().stream().allMatch(n -> n >= least);
    }

    static void eventually(String what, Callable<Boolean> holds) throws Exception {
        Exception last = null;
        long began = System.nanoTime();
        for (; System.nanoTime() - began < Duration.ofMinutes(2).toNanos(); Thread.sleep(200)) {
            try {
                if (holds.call()) {
                    System.out.printf("ok %s: %s, after %.1f s%n", guarantee, what, (System.nanoTime() - began) / 1e9);
                    return;
                }
            } catch (Exception e) {
                last = e;
            }
        }
        fail(what + ": " + counts + " " + last);
    }

    static void fail(String why) {
        System.out.println("FAIL " + guarantee + ": " + why);
        System.exit(1);
    }
}
