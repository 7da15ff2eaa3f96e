package harness;

import kafka.log.UnifiedLog;
import kafka.server.metadata.KRaftMetadataCache;
import org.apache.kafka.image.MetadataImage;
import org.apache.kafka.server.authorizer.Authorizer;
import org.apache.kafka.server.common.KRaftVersion;

/** What is particular to Kafka 4.0. */
final class Version {
    private Version() {}

    static void prepareTests() {
        TestKit.prepareTests();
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
        return authorizer;
    }
}
