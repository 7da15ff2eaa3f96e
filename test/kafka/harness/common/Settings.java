package harness;

import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.TreeMap;
import java.util.function.ToIntFunction;
import java.util.stream.Collectors;
import org.apache.kafka.common.config.types.Password;

/** The settings of one node, translated from those that a test gives to a broker and its controller. */
final class Settings {
    /** Settings of the quorum and of the links between Kafka's own nodes, which the harness arranges itself. */
    private static final String TOPOLOGY = "process\\.roles|controller\\.(quorum|listener).*|metadata\\.log\\.dir|zookeeper\\..*"
        + "|inter\\.broker\\..*|security\\.inter\\.broker\\.protocol|sasl\\.mechanism\\..*|listener\\.name\\.controller\\..*"
        + "|unstable\\..*|server\\.max\\.startup.*|broker\\.id";
    /** A controller's settings that concern its own process and not the cluster. */
    private static final String LOCAL = "node\\.id|.*listeners|listener\\..*|log\\.dirs?|ssl\\..*|broker\\.rack";

    /** A listener whose clients reach the broker through a {@link LoginProxy}. */
    record Proxied(int port, int brokerPort, String user) {}

    final Map<String, String> values = new TreeMap<>();
    /** The ports that the test's clients use, by listener. */
    final Map<String, Integer> ports = new LinkedHashMap<>();
    final List<Proxied> proxied = new ArrayList<>();
    /** Where the harness sends its own requests, and as whom; the user is null if it need not log in. */
    int harnessPort;
    String harnessUser;
    boolean usesSasl;

    /** {@code freePort} gives the port for a listener that has none. */
    Settings(int id, Map<String, ?> broker, Map<String, ?> controller, ToIntFunction<String> freePort) {
        controller.forEach((name, value) -> copy(name, name.matches(LOCAL) ? null : value));
        broker.forEach(this::copy);
        Object controllerListeners = broker.get("controller.listener.names");
        translateListeners(List.of(text(controllerListeners).split(",")), freePort);
        values.put("node.id", Integer.toString(id));
        values.put("millrace.admin.listen", "");
        values.put("millrace.log.format", "text");
        // These are Kafka's defaults, and a busy host must not look like a sick node.
        values.putIfAbsent("default.replication.factor", "1");
        values.putIfAbsent("broker.session.timeout.ms", "9000");
        values.putIfAbsent("broker.heartbeat.interval.ms", "500");
        values.put("millrace.stall.failover.enable", "false");
    }

    private void copy(String name, Object value) {
        if (value != null && !name.matches(TOPOLOGY)) {
            values.put(name, text(value));
        }
    }

    static String text(Object value) {
        if (value instanceof Password password) {
            return password.value();
        } else if (value instanceof Class<?> type) {
            return type.getName();
        } else if (value instanceof Collection<?> items) {
            return items.stream().map(Settings::text).collect(Collectors.joining(","));
        }
        return String.valueOf(value);
    }

    private boolean hasAuthorizer() {
        return !values.getOrDefault("authorizer.class.name", "").isEmpty();
    }

    private void translateListeners(List<String> ofController, ToIntFunction<String> freePort) {
        Map<String, String> protocols = new HashMap<>();
        for (String entry : take("listener.security.protocol.map")) {
            protocols.put(entry.split(":")[0], entry.split(":")[1]);
        }
        take("advertised.listeners");
        boolean usersByListener = values.getOrDefault("principal.builder.class", "").contains("AbstractAuthorizerIntegrationTest");
        if (usersByListener) {
            values.remove("principal.builder.class");
        }
        for (String listener : take("listeners")) {
            String name = listener.substring(0, listener.indexOf(':'));
            if (ofController.contains(name)) {
                continue;
            }
            int given = Integer.parseInt(listener.substring(listener.lastIndexOf(':') + 1));
            int port = given == 0 ? freePort.applyAsInt(name) : given;
            String protocol = protocols.getOrDefault(name, name);
            ports.put(name, port);
            if (usersByListener) {
                Proxied proxy = new Proxied(port, freePort.applyAsInt("behind " + name), name.equals("CLIENT") ? "client" : "broker");
                proxied.add(proxy);
                addLoginListener(name, proxy.brokerPort(), port, proxy.user());
                continue;
            }
            addListener(name, protocol, port, port);
            usesSasl |= protocol.startsWith("SASL");
            if (harnessPort == 0 && protocol.equals("PLAINTEXT")) {
                harnessPort = port;
            }
        }
        if (harnessPort == 0 || hasAuthorizer()) {
            harnessPort = freePort.applyAsInt("HARNESS");
            harnessUser = "harness";
            addLoginListener("HARNESS", harnessPort, harnessPort, harnessUser);
            append("super.users", ";", "User:" + harnessUser);
        }
    }

    /** Removes a setting that is a list, and returns its elements in upper case. */
    private List<String> take(String name) {
        String list = values.containsKey(name) ? values.remove(name) : "";
        return List.of(list.toUpperCase(Locale.ROOT).split(",")).stream().map(String::trim).filter(item -> !item.isEmpty()).toList();
    }

    private void append(String name, String separator, String item) {
        values.merge(name, item, (old, added) -> old.isBlank() ? added : old + separator + added);
    }

    private void addListener(String name, String protocol, int port, int advertisedPort) {
        append("listeners", ",", name + "://127.0.0.1:" + port);
        append("advertised.listeners", ",", name + "://localhost:" + advertisedPort);
        append("listener.security.protocol.map", ",", name + ":" + protocol);
    }

    private void addLoginListener(String name, int port, int advertisedPort, String user) {
        addListener(name, "SASL_PLAINTEXT", port, advertisedPort);
        String prefix = "listener.name." + name.toLowerCase(Locale.ROOT) + ".";
        values.put(prefix + "sasl.enabled.mechanisms", "PLAIN");
        values.put(prefix + "plain.sasl.jaas.config", plainLogin("user_" + user + "=\"" + Wire.PASSWORD + "\""));
    }

    static String plainLogin(String options) {
        return "org.apache.kafka.common.security.plain.PlainLoginModule required " + options + ";";
    }

    /** Returns the text of the properties file. */
    String file() {
        return values.entrySet().stream()
            .map(entry -> entry.getKey() + "=" + entry.getValue().replace("\\", "\\\\").replace("\n", "\\n") + "\n")
            .collect(Collectors.joining());
    }
}
