package harness;

import org.apache.kafka.common.internals.Plugin;
import org.apache.kafka.connect.runtime.isolation.PluginDiscoveryMode;
import org.apache.kafka.image.MetadataImage;
import org.apache.kafka.metadata.KRaftMetadataCache;
import org.apache.kafka.server.authorizer.Authorizer;
import org.apache.kafka.server.common.KRaftVersion;
import org.apache.kafka.storage.internals.log.UnifiedLog;

/** What is particular to Kafka 4.4. */
final class Version {
    private Version() {}

    static void prepareTests() {
        TestKit.prepareTests();
        // Each Connect worker would also scan every class of every jar for plugins.
        Hooks.replace("org.apache.kafka.connect.runtime.WorkerConfig", "pluginDiscovery", call -> PluginDiscoveryMode.SERVICE_LOAD);
    }

    static void replaceBrokers(String program) {
        TestKit.replaceBrokers(program);
    }

    static Object metadataCache(int nodeId, MetadataImage image) {
        KRaftMetadataCache cache = new KRaftMetadataCache(nodeId, () -> KRaftVersion.KRAFT_VERSION_0);
        cache.setImage(image);
        return cache;
    }

    static Class<?> logClass() {
        return UnifiedLog.class;
    }

    static Object plugin(Authorizer authorizer) {
        return Plugin.wrapInstance(authorizer, null, "authorizer.class.name");
    }
}
