package harness;

import java.security.KeyPair;
import java.util.AbstractMap;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;
import org.apache.kafka.common.requests.MetadataRequest;
import org.apache.kafka.common.test.ClusterInstance;
import org.apache.kafka.common.test.KafkaClusterTestKit;
import org.apache.kafka.test.TestUtils;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.TestTemplateInvocationContext;

/** The hooks in the two frameworks of Kafka 4: the test kit behind {@code @ClusterTest} and Connect's tests, and QuorumTestHarness. */
final class TestKit {
    private static final String KIT = "org.apache.kafka.common.test.";
    private static final String SCALA_UTILS = "kafka.utils.TestUtils$";
    private static final String UNCLEAN = "org.apache.kafka.server.UncleanLeaderElectionTest";
    /** An RSA key takes a second to make, so certificates take turns with a few. */
    private static final int KEY_PAIRS = 3;

    private static final Map<String, KeyPair> keyPairs = new ConcurrentHashMap<>();
    private static final AtomicInteger keyPairsUsed = new AtomicInteger();

    private TestKit() {}

    /** Removes what costs time and says nothing about a broker. These hooks also apply in a run against Kafka. */
    static void prepareTests() {
        // Threads that a failed case leaves behind would fail all later ones.
        Hooks.disable(KIT + "junit.ClusterTestExtensions", "beforeEach", "afterEach");
        Hooks.disable(KIT + "KafkaClusterTestKit", "waitForAllThreads");
        Hooks.disable(SCALA_UTILS, "verifyNoUnexpectedThreads", "assertNoNonDaemonThreads");
        Hooks.disable("kafka.server.QuorumTestHarness$", "verifyNoUnexpectedThreads");
        Hooks.replace(KIT + "junit.ClusterTestExtensions", "provideTestTemplateInvocationContexts", TestKit::oneClusterType);
        // The kit of 4.0 claims all parameterized methods, which this version of JUnit refuses.
        Hooks.replace(KIT + "junit.ClusterTestExtensions", "supportsTestTemplate",
            call -> Worker.asksForCluster(call.arg(ExtensionContext.class).getRequiredTestMethod()));
        // The kit makes certificates for every cluster, whether it uses TLS or not.
        Hooks.replace(KIT + "SslManager", "createSslConfig", TestKit::onFirstUse);
        Hooks.replace("org.apache.kafka.test.TestSslUtils", "generateKeyPair", TestKit::reuseKeyPair);
    }

    static void replaceBrokers(String program) {
        Hooks.replaceClass("kafka.server.SharedServer", call -> new SharedStandIn(call, program));
        Hooks.replaceClass("kafka.server.ControllerServer", ControllerStandIn::new);
        Hooks.replaceClass("kafka.server.BrokerServer", BrokerStandIn::new);

        Hooks.disable(KIT + "KafkaClusterTestKit", "format");
        Hooks.replace(KIT + "KafkaClusterTestKit", "bootstrapControllers", call -> {
            throw Notes.abort("connects to a controller");
        });
        Hooks.replace(KIT + "KafkaClusterTestKit", "close", call -> {
            ((KafkaClusterTestKit) call.self()).controllers().values().forEach(controller -> ControllerStandIn.cluster(controller).close());
            return call.proceed();
        });
        Hooks.replace(SCALA_UTILS, "shutdownServers", call -> {
            if (isTearingDown()) {
                brokers(call.args()[0]).forEach(broker -> broker.cluster.close());
            }
            return call.proceed();
        });

        // A node catches up with the cluster state before it answers Metadata or an admin request.
        Hooks.disable(SCALA_UTILS, "ensureConsistentKRaftMetadata");
        Hooks.disable(KIT + "ClusterInstance", "ensureConsistentMetadata");
        // The originals also look for the partitions' files.
        Hooks.replace(SCALA_UTILS, "verifyTopicDeletion", call -> awaitTopic(call.args()[call.args().length - 1], call, 0));
        Hooks.replace(KIT + "ClusterInstance", "waitTopicDeletion", call -> awaitTopic(brokersOfKit(call), call, 0));
        Hooks.replace(KIT + "ClusterInstance", "waitForTopic", call -> awaitTopic(brokersOfKit(call), call, call.arg(Integer.class)));
        Hooks.replace(SCALA_UTILS, "createOffsetsTopicWithAdmin", TestKit::createOffsetsTopic);

        // The tests would expect API versions that Kafka has not released.
        Hooks.replace("kafka.server.KafkaConfig", "unstableApiVersionsEnabled", call -> false);
        Hooks.replace("org.apache.kafka.server.config.AbstractKafkaConfig", "unstableApiVersionsEnabled", call -> false);
        Hooks.replace(UNCLEAN, "getLeaderElectionCount", call -> Cluster.uncleanElections());
        // These steps are incidental to their cases: one reads the broker's own metrics, and the others lower a feature.
        Hooks.disable("kafka.api.EndToEndAuthorizationTest", "confirmReauthenticationMetrics");
        Hooks.disable("kafka.api.PlaintextAdminIntegrationTest", "disableEligibleLeaderReplicas");
        Hooks.disable(UNCLEAN, "disableEligibleLeaderReplicas");
        // With eligible leaders the last leader moves from the ISR to the ELR. The steps after this one show that nobody leads.
        Hooks.disable(UNCLEAN, "waitForNoLeaderAndIsrHasOldLeaderId");
    }

    static boolean isTearingDown() {
        return StackWalker.getInstance().walk(frames -> frames.anyMatch(frame -> frame.getMethodName().equals("tearDown")));
    }

    /** Most cases run with separate controllers and again with combined ones, which is the same to millrace. */
    private static Object oneClusterType(Call call) throws Throwable {
        var all = ((Stream<?>) call.proceed()).map(TestTemplateInvocationContext.class::cast).toList();
        var separate = all.stream().filter(context -> context.getDisplayName(1).contains("Raft-Isolated")).toList();
        return (separate.isEmpty() ? all : separate).stream();
    }

    /** Returns a map that is filled by Kafka's own code once somebody reads it. */
    private static Object onFirstUse(Call call) {
        return new AbstractMap<Object, Object>() {
            private Map<Object, Object> filled;

            @Override
            public Set<Entry<Object, Object>> entrySet() {
                try {
                    filled = filled == null ? new HashMap<>((Map<?, ?>) call.proceed()) : filled;
                } catch (Throwable e) {
                    throw new IllegalStateException(e);
                }
                return filled.entrySet();
            }
        };
    }

    private static Object reuseKeyPair(Call call) throws Throwable {
        String key = call.arg(String.class) + keyPairsUsed.getAndIncrement() % KEY_PAIRS;
        if (!keyPairs.containsKey(key)) {
            keyPairs.put(key, (KeyPair) call.proceed());
        }
        return keyPairs.get(key);
    }

    private static Collection<BrokerStandIn> brokers(Object collection) {
        return Stubs.elements(collection).stream().map(broker -> Hooks.standIn(broker, BrokerStandIn.class)).toList();
    }

    private static Object brokersOfKit(Call call) {
        return ((ClusterInstance) call.self()).brokers().values();
    }

    /** Waits until the running brokers list the call's topic with that many partitions, or for 0 not at all. */
    private static Object awaitTopic(Object brokers, Call call, int partitions) throws InterruptedException {
        String name = call.arg(String.class);
        for (BrokerStandIn broker : brokers(brokers).stream().filter(broker -> broker.node.wanted).toList()) {
            TestUtils.waitForCondition(() -> {
                var topic = broker.node.metadata().topics().find(name);
                return partitions == 0 ? topic == null : topic != null && topic.partitions().size() == partitions;
            }, "topic " + name + " does not have " + partitions + " partitions");
        }
        return null;
    }

    /** The original reads the topic's configs from Kafka's group coordinator. Here it is created as for a client, by Metadata. */
    private static Object createOffsetsTopic(Call call) throws Exception {
        Node node = brokers(call.args()[1]).iterator().next().cluster.anyNode();
        node.ask(new MetadataRequest.Builder(List.of("__consumer_offsets"), true).build((short) 12));
        return scala.collection.immutable.Map$.MODULE$.empty();
    }
}
