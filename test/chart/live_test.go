package chart

import (
	"os"
	"strings"
	"testing"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"

	bt "millrace/test/brokertest"
)

const (
	upgrade  = "helm upgrade --install millrace packaging/helm/millrace --wait "
	millrace = "kubectl exec millrace-0 -- millrace "
	brokers  = " -l app.kubernetes.io/component=broker "
	podIDs   = "kubectl get pods" + brokers + "-o jsonpath='{.items[*].metadata.uid}'"
	secret   = "kubectl get secret millrace -o jsonpath='{.data}' | sha256sum"
)

func TestLive(t *testing.T) {
	if os.Getenv("MILLRACE_TEST_CHART") == "" {
		t.Skip("make test-chart runs this")
	}
	k := startKube(t)
	t.Run("secured", func(t *testing.T) { securedUnderLoad(k.operate(t, "kafka")) })
	t.Run("released", func(t *testing.T) { upgradeFromTheLastRelease(k.operate(t, "released")) })
	t.Run("open", func(t *testing.T) { upgradeOfAnOpenRelease(k.operate(t, "open")) })
	t.Run("defaults", func(t *testing.T) { defaults(k.operate(t, "defaults")) })
	t.Run("features", func(t *testing.T) { features(k.operate(t, "features")) })
	t.Run("template", func(t *testing.T) { renderedElsewhere(k.operate(t, "rendered")) })
	t.Run("users", func(t *testing.T) { usersOfAnOldInstall(k.operate(t, "users")) })
	t.Run("pending", func(t *testing.T) { shrinkPastAPendingPod(k.operate(t, "pending")) })
	t.Run("maintenance", func(t *testing.T) { maintenance(k.operate(t, "maintenance")) })
}

func securedUnderLoad(o operator) {
	o.follow("Install with TLS and logins")
	o.follow("Topics and users")
	o.refused("millrace topic create other --client-config shop.properties", "AUTHORIZATION_FAILED")
	verifyRecords, verifyISRs := o.startLoad(), o.watchISRs()
	pods, credentials := o.sh(podIDs), o.sh(secret)

	o.sh(o.guide("Install with TLS and logins")[1])
	o.servesOwnCertificate()
	bt.Want(o.T, "Pods after the renewal", o.sh(podIDs), pods)

	o.follow("Upgrade")
	o.sh("kubectl get pods"+brokers+"-o jsonpath='{..containers[*].image}'", "millrace:next millrace:next millrace:next")
	restartWhileDrained(o)

	pods = o.sh(podIDs)
	scale := o.guide("Scale")
	o.sh(scale[0], "the cluster is balanced")
	o.sh(millrace + "topic create wide -r 4")
	o.refused(scale[1], "wide-0 has 4 replicas")
	o.sh("kubectl get statefulset millrace; "+millrace+"topic delete wide", "4/4")
	o.sh(scale[1])
	o.sh("kubectl logs job/millrace-move; kubectl logs job/millrace-remove", "orders", "removed node 4")
	o.refused(upgrade+"-f millrace.yaml --set replicas=1", "cannot shrink below three")
	bt.Want(o.T, "Pods after scaling", o.sh(podIDs), pods)
	bt.Want(o.T, "the Secret", o.sh(secret), credentials)
	o.sh(millrace+"cluster status --wait 1m", "voters [1 2 3]")
	verifyISRs()
	verifyRecords()
}

// restartWhileDrained keeps one node down, for lack of a host, while Kubernetes is asked to stop others.
func restartWhileDrained(o operator) {
	drain := func(pod string) string {
		host := "$(kubectl get pod " + pod + " -o jsonpath='{.spec.nodeName}')"
		return "kubectl drain " + host + " --pod-selector=app.kubernetes.io/component=broker"
	}
	o.sh("kubectl cordon -l kubernetes.io/hostname; " + drain("millrace-0"))
	o.refused(drain("millrace-1")+" --timeout=8s", "disruption budget")
	o.sh("kubectl rollout restart statefulset millrace")
	o.until("kubectl logs millrace-2 -c millrace | grep 'the stop waits'")
	o.sh("sleep 10; kubectl get pods"+brokers, "millrace-0 0/1 Pending", "Terminating")
	o.sh("echo served | kubectl exec millrace-2 -- millrace produce during-the-wait")
	o.sh("kubectl uncordon -l kubernetes.io/hostname; kubectl rollout status statefulset millrace --timeout=5m")
}

// upgradeFromTheLastRelease installs with the guide, chart and program of the last release, and upgrades with today's.
func upgradeFromTheLastRelease(o operator) {
	const versions = "for i in 0 1 2; do kubectl exec millrace-$i -- millrace version; done | uniq"
	released := o
	released.docs = os.Getenv("MILLRACE_TEST_CHART") + "/released/docs"
	o.sh(`mv packaging current; cp -r "$MILLRACE_TEST_CHART/released/packaging" .`)
	for _, block := range append(released.guide("Install with TLS and logins"), released.guide("Topics and users")...) {
		o.sh(strings.ReplaceAll(block, "-f millrace.yaml", "-f millrace.yaml --set image.tag=released"))
	}
	bt.Want(o.T, "today's program runs already", o.sh(versions) == o.sh("millrace version"), false)
	verifyRecords, verifyISRs := o.startLoad(), o.watchISRs()
	credentials := o.sh(secret)

	o.sh("rm -r packaging; mv current packaging")
	o.follow("Upgrade")
	bt.Want(o.T, "the program after", o.sh(versions), o.sh("millrace version"))
	bt.Want(o.T, "the Secret", o.sh(secret), credentials)
	o.sh(millrace+"cluster status --wait 1m", "voters [1 2 3]", " 0 under-replicated")
	o.sh("helm history millrace; helm test millrace")
	verifyISRs()
	verifyRecords()
}

// upgradeOfAnOpenRelease begins with the defaults of the chart of 0.9.0, the last one without logins.
func upgradeOfAnOpenRelease(o operator) {
	const anonymous = " --broker millrace.$NAMESPACE.svc.cluster.local"
	o.sh(`helm install millrace "$MILLRACE_TEST_CHART/open/packaging/helm/millrace" --wait --set replicas=1`)
	o.until("millrace topic list" + anonymous)
	o.sh("echo kept | millrace produce notes" + anonymous)
	pods := o.sh(podIDs)
	for _, flags := range []string{"--set replicas=1", "--reset-then-reuse-values"} {
		o.refused(upgrade+flags, "set auth.enabled=false")
	}
	o.sh("helm template millrace packaging/helm/millrace --show-only templates/hook-logins.yaml | kubectl create -f -")
	o.sh("kubectl wait --for=condition=failed job/millrace-logins --timeout=2m; kubectl logs job/millrace-logins", "set auth.enabled=false")

	o.sh(upgrade+"--reuse-values", "may do everything")
	o.sh(upgrade+"--reset-then-reuse-values --set auth.enabled=false", "may do everything")
	bt.Want(o.T, "Pods", o.sh(podIDs), pods)
	o.sh("millrace consume notes"+anonymous, "kept")

	o.sh(upgrade + "--reuse-values --set auth.enabled=true; kubectl rollout status statefulset millrace --timeout=4m")
	o.sh(millrace+"consume notes", "kept")
	o.refused("millrace consume notes"+anonymous, "SASL")
}

func defaults(o operator) {
	o.follow("Install")
	o.refused("millrace topic list --broker millrace.$NAMESPACE.svc.cluster.local", "SASL")
	o.followNotes()
	o.refused("millrace topic delete greetings --client-config app.properties", "AUTHORIZATION_FAILED")
	o.sh(millrace+"health", "ready")
	hosts := o.sh("kubectl get pods" + brokers + `-o jsonpath='{range .items[*]}{.spec.nodeName}{"\n"}{end}' | sort -u`)
	bt.Want(o.T, "hosts", len(strings.Fields(hosts)), 3)
	credentials := o.sh(secret)
	o.sh("echo kept | " + millrace + "produce notes")
	o.sh("helm uninstall millrace; kubectl wait --for=delete pods" + brokers + "--timeout=90s")
	o.sh(o.guide("Install")[0])
	bt.Want(o.T, "the Secret", o.sh(secret), credentials)
	o.follow("Install with TLS and logins")
	o.sh(millrace+"consume notes", "kept")
	o.refused("millrace topic list --broker millrace.$NAMESPACE.svc.cluster.local", "TLS")
	o.sh(millrace + "topic delete greetings; " + millrace + "user delete app")
	o.followNotes()
}

func features(o operator) {
	o.sh(`cat > values.yaml <<END
auth: {enabled: false}
racks: {enabled: true}
mqtt: {enabled: true}
networkPolicy: {enabled: true}
spread: required
external: {type: NodePort, allowAnonymous: true}
apply:
  resources: [{apiVersion: kafka.strimzi.io/v1, kind: KafkaTopic, metadata: {name: notes}, spec: {partitions: 3}}]
END
` + upgrade + "-f values.yaml --set replicas=1; helm test millrace")
	outside := " --broker " + hostAddress("host0") + ":30092"
	o.sh("echo first | millrace produce notes" + outside)
	o.sh(upgrade + "-f values.yaml; " + millrace + "topic alter --all --replication-factor 3")
	o.sh("millrace cluster status --wait 1m"+outside, "voters [1 2 3]", ":30093", ":30094", ":30095", "zone0", "zone1", "zone2")
	o.sh(upgrade + "-f values.yaml --set external.type=LoadBalancer,external.domain=example.test")
	outside = " --broker millrace.example.test:9094"
	o.sh("millrace cluster status --wait 1m"+outside, "millrace-0.example.test:9094", "millrace-2.example.test:9094")
	o.sh("millrace consume notes"+outside, "first")

	device := mqtt.NewClient(mqtt.NewClientOptions().AddBroker("tcp://millrace.example.test:1883"))
	defer device.Disconnect(0)
	done := func(token mqtt.Token) {
		bt.Want(o.T, "MQTT answers", token.WaitTimeout(time.Minute), true)
		must(o, token.Error())
	}
	done(device.Connect())
	done(device.Publish("press4/temp", 1, false, "21.5"))
	o.sh("millrace consume mqtt"+outside, "21.5")

	// There are four hosts, so a fifth Pod has none to itself.
	o.sh("kubectl scale statefulset millrace --replicas=5")
	o.until("kubectl get pods" + brokers + "-o jsonpath='{..conditions[*].message}' | grep anti-affinity")
}

// usersOfAnOldInstall begins with the chart of 0.4.0, which knows neither exact nor client certificates.
func usersOfAnOldInstall(o operator) {
	o.sh(`mv packaging current; cp -rL "$MILLRACE_TEST_CHART/oldest/packaging" .`)
	o.follow("Install with TLS and logins")
	topics := o.guide("Topics and users")
	o.sh(strings.ReplaceAll(strings.Join(topics, ""), ", exact: true", ""))
	verifyRecords := o.startLoad()
	o.sh("rm -r packaging; mv current packaging; "+upgrade+"--reuse-values", "cannot log in until you set auth.clientCASecret")
	o.sh("echo 'external: {type: NodePort, nodePort: 31092}' >> millrace.yaml")
	o.follow("Client certificates")
	verifyRecords()

	const audit = " --client-config audit.properties"
	o.sh("millrace consume orders --count 1 >/dev/null" + audit)
	o.refused("millrace topic delete orders"+audit, "AUTHORIZATION_FAILED")
	o.sh("echo ssl.endpoint.identification.algorithm= >> audit.properties") // The certificate lacks the hosts' addresses.
	o.sh("millrace consume orders >/dev/null --broker " + hostAddress("host0") + ":31192" + audit)
	o.refused("cat tls.key tls.crt > audit.pem; millrace topic list"+audit, "certificate")

	const sync = "kubectl create configmap topics --from-file=strimzi --dry-run=client -o yaml | kubectl apply -f -; " +
		upgrade + "-f millrace.yaml --set apply.exact=true"
	o.sh("sed -i 's/Read, Write, Describe/Read/' strimzi/orders.yaml; " + sync)
	o.refused("echo late | millrace produce orders --client-config shop.properties", "AUTHORIZATION_FAILED")
	o.refused(`cat > strimzi/admin.yaml <<END
apiVersion: kafka.strimzi.io/v1
kind: KafkaUser
metadata: {name: admin}
spec: {authentication: {type: scram-sha-512, password: {valueFrom: {secretKeyRef: {name: shop, key: password}}}}}
END
`+sync, "may not set its password")
	o.refused(`sed 's/"shop"/"admin"/' shop.properties > admin.properties; millrace topic list --client-config admin.properties`,
		"SASL_AUTHENTICATION_FAILED")
	o.sh("helm test millrace")
}

// shrinkPastAPendingPod scales from five to three while Pod 3 has no host and so no name. Pod 4 has the only replica of a partition.
func shrinkPastAPendingPod(o operator) {
	o.sh(`kubectl create quota cpu --hard=limits.cpu=20
		echo '{resources: {limits: {cpu: 1}}, jobs: {labels: {sidecar.istio.io/inject: "false"}}}' > values.yaml`)
	o.until("kubectl get quota cpu -o jsonpath='{.status.used}' | grep limits.cpu")
	o.sh(upgrade + "-f values.yaml --set replicas=5")
	o.sh("kubectl get pods -l sidecar.istio.io/inject=false", "millrace-secret")
	o.sh(millrace + "topic create lone -p 5 -r 1; for i in 0 1 2 3 4; do echo $i | " + millrace + "produce lone --partition $i; done")
	o.sh(millrace + "cluster shrink --move-only --keep=millrace-{0,1,2,4}.millrace-nodes.$NAMESPACE.svc.cluster.local:9093")
	o.sh(millrace + "topic create spread -p 10 -r 3")
	o.sh(`kubectl patch pv "$(kubectl get pvc data-millrace-3 -o jsonpath='{.spec.volumeName}')" -p '{"spec": {"nodeAffinity": {"required":
		{"nodeSelectorTerms": [{"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": ["gone"]}]}]}}}}'
		kubectl delete pod millrace-3`)
	o.until("kubectl get pod millrace-3 | grep Pending && ! getent hosts millrace-3.millrace-nodes.$NAMESPACE.svc.cluster.local")
	o.sh(upgrade + "-f values.yaml")
	o.sh("kubectl logs job/millrace-move", "lone", "spread")
	o.sh("kubectl logs job/millrace-remove", "removed node 4", "removed node 5")
	o.sh(millrace+"cluster status --wait 1m; "+millrace+"consume lone | sort", "voters [1 2 3]", "0 1 2 3 4")
}

// renderedElsewhere applies the output of helm template twice. Like Argo CD, it runs the hooks of an upgrade at the install too.
func renderedElsewhere(o operator) {
	const sync = `kubectl delete jobs --all
		helm template millrace packaging/helm/millrace --skip-tests --set replicas=1 | kubectl apply -f -
		kubectl wait --for=condition=complete jobs --all --timeout=4m
		kubectl rollout status statefulset millrace --timeout=4m`
	o.sh(sync)
	pods, credentials := o.sh(podIDs), o.sh(secret)
	o.sh(sync)
	bt.Want(o.T, "Pods and Secret", o.sh(podIDs)+o.sh(secret), pods+credentials)
	o.sh(millrace+"user list", "admin")
}
