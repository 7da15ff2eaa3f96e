import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.testcontainers.DockerClientFactory;
import org.testcontainers.containers.GenericContainer;
import org.testcontainers.containers.Network;
import org.testcontainers.kafka.ConfluentKafkaContainer;
import org.testcontainers.kafka.KafkaContainer;
import org.testcontainers.utility.DockerImageName;

/** Starts $IMAGE through each class of the Kafka module, and sends a record through it. */
public class Modules {
    @SuppressWarnings("deprecation")
    public static void main(String[] args) throws Exception {
        var image = DockerImageName.parse(System.getenv("IMAGE"));
        var apache = image.asCompatibleSubstituteFor("apache/kafka");
        var confluent = image.asCompatibleSubstituteFor("confluentinc/cp-kafka");
        DockerClientFactory.instance().client(); // The library's own start is no part of a container's time.

        check("KafkaContainer", new KafkaContainer(apache), KafkaContainer::getBootstrapServers);
        check("ConfluentKafkaContainer", new ConfluentKafkaContainer(confluent), ConfluentKafkaContainer::getBootstrapServers);
        check("containers.KafkaContainer", new org.testcontainers.containers.KafkaContainer(confluent), c -> c.getBootstrapServers());
        check("containers.KafkaContainer.withKraft", new org.testcontainers.containers.KafkaContainer(confluent).withKraft(),
            c -> c.getBootstrapServers());
        try (var network = Network.newNetwork()) {
            check("KafkaContainer.withListener", new KafkaContainer(apache).withNetwork(network).withListener("kafka:19092"),
                KafkaContainer::getBootstrapServers);
        }
    }

    static <C extends GenericContainer<?>> void check(String name, C container, Function<C, String> servers) throws Exception {
        try (container) {
            container.withCreateContainerCmdModifier(create -> create.getHostConfig().withCgroupParent(System.getenv("CGROUP")));
            long began = System.nanoTime();
            container.start();
            double ready = (System.nanoTime() - began) / 1e9;
            Map<String, Object> config = Map.of("bootstrap.servers", servers.apply(container), "group.id", "g", "auto.offset.reset", "earliest");
            try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
                 var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
                producer.send(new ProducerRecord<>("t", "hello")).get();
                consumer.subscribe(List.of("t"));
                if (!consumer.poll(Duration.ofSeconds(30)).iterator().next().value().equals("hello")) {
                    throw new AssertionError(name + " returns another record");
                }
            }
            System.out.printf("ok: Java, %s: ready in %.2f s%n", name, ready);
        }
    }
}
