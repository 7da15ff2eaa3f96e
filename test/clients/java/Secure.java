import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Apache Kafka's client on a secured broker; secure/doc.go describes the arguments. */
public class Secure {
    public static void main(String[] args) throws Exception {
        var out = System.out;
        System.setOut(System.err); // the client logs to stdout
        String name = args[1];
        Properties config = security(name, args[3], args[4], args[5], args[6]);
        config.put("bootstrap.servers", args[0]);
        config.put("group.id", name);
        config.put("auto.offset.reset", "earliest");
        var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
        var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(name));
        for (int round = 0; round < Integer.parseInt(args[2]); round++) {
            producer.partitionsFor(name); // throws a refusal at once, where each send would wait for its own
            List<Future<?>> sent = new ArrayList<>();
            for (int i = 0; i < 10; i++) {
                sent.add(producer.send(new ProducerRecord<>(name, String.valueOf(10 * round + i))));
            }
            for (var future : sent) {
                future.get();
            }
            for (int read = 0; read < 10; ) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    out.println(record.value());
                    read++;
                }
            }
            Thread.sleep(200);
        }
        consumer.commitSync();
        consumer.close();
        producer.close();
    }

    static Properties security(String user, String ca, String keystore, String mechanism, String secret) throws Exception {
        Properties config = new Properties();
        config.put("security.protocol", mechanism.isEmpty() ? "SSL" : "SASL_SSL");
        config.put("ssl.truststore.type", "PEM");
        config.put("ssl.truststore.location", ca);
        if (!keystore.isEmpty()) {
            config.put("ssl.keystore.type", "PEM");
            config.put("ssl.keystore.location", keystore);
        }
        if (mechanism.isEmpty()) {
            return config;
        }
        config.put("sasl.mechanism", mechanism);
        String prefix = "org.apache.kafka.common.security.";
        if (mechanism.equals("OAUTHBEARER")) {
            Path token = Files.writeString(Files.createTempFile("token", ""), secret);
            token.toFile().deleteOnExit();
            System.setProperty("org.apache.kafka.sasl.oauthbearer.allowed.urls", "file:" + token);
            config.put("sasl.oauthbearer.token.endpoint.url", "file:" + token);
            config.put("sasl.login.callback.handler.class", prefix + "oauthbearer.OAuthBearerLoginCallbackHandler");
            config.put("sasl.jaas.config", prefix + "oauthbearer.OAuthBearerLoginModule required;");
        } else {
            String module = mechanism.equals("PLAIN") ? "plain.PlainLoginModule" : "scram.ScramLoginModule";
            config.put("sasl.jaas.config", "%s%s required username=\"%s\" password=\"%s\";".formatted(prefix, module, user, secret));
        }
        return config;
    }
}
