package harness;

import java.io.File;
import java.io.IOException;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.concurrent.TimeUnit;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.kafka.common.message.MetadataRequestData;
import org.apache.kafka.common.message.MetadataResponseData;
import org.apache.kafka.common.requests.AbstractRequest;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.requests.MetadataRequest;
import org.apache.kafka.common.requests.MetadataResponse;

/** One millrace process, which may be stopped and started again. */
final class Node {
    private static final String ESSENTIAL = "(advertised\\.)?listeners|log\\.dirs?|node\\.id|listener\\.security\\.protocol\\.map";
    private static final String CLEAN_MARK = ".kafka_cleanshutdown";

    final int id;
    final Settings settings;
    /** Whether the test has started this broker. The process follows at the cluster's next use. */
    volatile boolean wanted;
    private final List<LoginProxy> proxies = new ArrayList<>();
    private volatile Process process;
    private Path log;
    private boolean marked;

    Node(int id, Settings settings) {
        this.id = id;
        this.settings = settings;
    }

    boolean launched() {
        return process != null;
    }

    boolean running() {
        Process current = process;
        return current != null && current.isAlive();
    }

    private List<String> dirs() {
        return List.of(settings.values.getOrDefault("log.dirs", settings.values.get("log.dir")).split(","));
    }

    /** Returns the directories of a stopped node, with Kafka's mark of a clean stop, which a case may remove to feign a crash. */
    List<File> markedDirs() throws IOException {
        for (String dir : dirs()) {
            Files.writeString(Path.of(dir, CLEAN_MARK), "");
        }
        marked = true;
        return dirs().stream().map(File::new).toList();
    }

    void launch(List<String> command) throws IOException {
        for (String dir : dirs()) {
            // Without this file, millrace cannot tell either that its logs are complete.
            if (marked && !Files.deleteIfExists(Path.of(dir, CLEAN_MARK))) {
                Files.delete(Path.of(dir, "evidence.json"));
            }
            // The tests format the directories for Kafka, and millrace refuses to start in such a one.
            Files.deleteIfExists(Path.of(dir, "meta.properties"));
            Files.deleteIfExists(Path.of(dir, "bootstrap.checkpoint"));
        }
        marked = false;
        for (Settings.Proxied listener : settings.proxied) {
            proxies.add(new LoginProxy(listener.port(), listener.brokerPort(), listener.user()));
        }
        log = Files.createTempFile("node", ".log");
        ProcessBuilder builder = new ProcessBuilder(new ArrayList<>(command)).redirectErrorStream(true).redirectOutput(log.toFile());
        builder.command().addAll(List.of("--config", Files.writeString(Path.of(log + ".properties"), settings.file()).toString()));
        builder.environment().clear();
        String jaas = System.getProperty("java.security.auth.login.config");
        if (settings.usesSasl && jaas != null) {
            builder.command().add("--kafka-env");
            builder.environment().put("KAFKA_OPTS", "-Djava.security.auth.login.config=" + jaas);
        }
        process = builder.start();
    }

    /** Drops the settings for which the process has refused to start, with a note, since many cases do not depend on them. */
    void dropRefusedSettings() throws IOException, InterruptedException {
        List<String> complaints = collect().lines().filter(line -> !line.matches(".*\\b(INFO|WARN)\\b.*")).toList();
        int before = settings.values.size();
        for (String line : complaints) {
            settings.values.keySet().stream().filter(name -> !name.matches(ESSENTIAL) && position(name, line) >= 0)
                .min(Comparator.comparingInt(name -> position(name, line)))
                .ifPresent(name -> Notes.add("refused setting: " + name + "=" + settings.values.remove(name)));
        }
        if (settings.values.size() == before) {
            throw Notes.abort("node " + id + " does not start: " + String.join(" ", complaints));
        }
    }

    private static int position(String setting, String line) {
        Matcher matcher = Pattern.compile("(?<![\\w.])" + Pattern.quote(setting) + "(?!\\.?\\w)").matcher(line);
        return matcher.find() ? matcher.start() : -1;
    }

    /** Ends the process by SIGTERM if {@code cleanly}, and else by SIGKILL. A crash or a hanging stop fails the case. */
    synchronized void stop(boolean cleanly) throws IOException, InterruptedException {
        wanted = false;
        if (process == null) {
            return;
        }
        if (!process.isAlive()) {
            Notes.fail(new AssertionError("node " + id + " has exited with status " + process.exitValue()));
        } else if (cleanly) {
            process.destroy();
            if (!process.waitFor(60, TimeUnit.SECONDS)) {
                Notes.fail(new AssertionError("node " + id + " does not stop"));
            }
        }
        collect();
    }

    /** Makes sure that the process is gone, and moves its log to the test's output. */
    private String collect() throws IOException, InterruptedException {
        process.destroyForcibly().waitFor();
        process = null;
        for (LoginProxy proxy : proxies) {
            proxy.close();
        }
        proxies.clear();
        String text = Files.readString(log);
        Files.delete(log);
        Log.CURRENT.print("--- log of node " + id + "\n" + text);
        return text;
    }

    AbstractResponse ask(AbstractRequest request) throws IOException {
        try (Socket socket = Wire.connect(settings.harnessPort, settings.harnessUser)) {
            return Wire.send(socket, request);
        }
    }

    /** Lists all topics. With automatic creation, the question would bring back an internal topic that a test has deleted. */
    MetadataResponseData metadata() throws IOException {
        var request = new MetadataRequestData().setTopics(null).setAllowAutoTopicCreation(false);
        return ((MetadataResponse) ask(new MetadataRequest(request, (short) 12))).data();
    }
}
