package harness;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.server.authorizer.AclCreateResult;
import org.apache.kafka.server.authorizer.AclDeleteResult;
import org.apache.kafka.server.authorizer.Authorizer;

/** Answers for the authorizer, through which tests set up their ACLs, by admin requests of a super user. */
record AuthorizerStandIn(Cluster cluster) implements Call.Handler {
    /** Returns null if the server has no authorizer. */
    static Object of(Cluster cluster, KafkaConfig config) throws ReflectiveOperationException {
        Object name = config.originals().get("authorizer.class.name");
        return name == null || name.equals("") ? null : Version.plugin(Stubs.of(Authorizer.class, new AuthorizerStandIn(cluster)));
    }

    @Override
    public Object answer(Call call) throws Exception {
        return switch (call.method()) {
            case "acls" -> cluster.admin().describeAcls(call.arg(AclBindingFilter.class)).values().get();
            case "createAcls" -> create(Stubs.elements(call.args()[1]).stream().map(AclBinding.class::cast).toList());
            case "deleteAcls" -> delete(Stubs.elements(call.args()[1]).stream().map(AclBindingFilter.class::cast).toList());
            default -> throw call.reachesIntoJvm();
        };
    }

    private Object create(List<AclBinding> bindings) throws Exception {
        cluster.admin().createAcls(bindings).all().get();
        return bindings.stream().map(binding -> CompletableFuture.completedFuture(AclCreateResult.SUCCESS)).toList();
    }

    private Object delete(List<AclBindingFilter> filters) throws Exception {
        List<Object> results = new ArrayList<>();
        for (AclBindingFilter filter : filters) {
            var deleted = cluster.admin().deleteAcls(List.of(filter)).all().get().stream().map(AclDeleteResult.AclBindingDeleteResult::new);
            results.add(CompletableFuture.completedFuture(new AclDeleteResult(deleted.toList())));
        }
        return results;
    }
}
