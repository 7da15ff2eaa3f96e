package chart

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"millrace/cmd/cli"
	"millrace/cmd/cli/base"
	"millrace/cmd/settings"
	"millrace/meta/config"
	bt "millrace/test/brokertest"
)

const chartDir = "../../packaging/helm/millrace"

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// template runs helm template with values in YAML. It talks to no cluster.
func template(t *testing.T, values string) (string, error) {
	t.Helper()
	if _, err := exec.LookPath("helm"); err != nil {
		t.Skip("NOT RUN: helm is not in PATH")
	}
	// Reading the chart makes go test drop its cached result when the chart changes.
	dir := t.TempDir()
	for _, pattern := range []string{"*.*", "*/*.*"} {
		paths, _ := filepath.Glob(filepath.Join(chartDir, pattern))
		for _, path := range paths {
			text, err := os.ReadFile(path)
			copied := filepath.Join(dir, strings.TrimPrefix(path, chartDir))
			must(t, cmp.Or(err, os.MkdirAll(filepath.Dir(copied), 0o755), os.WriteFile(copied, text, 0o644)))
		}
	}
	cmd := exec.CommandContext(t.Context(), "helm", "template", "millrace", dir, "--namespace=shop", "--values=-")
	cmd.Env, cmd.Stdin = []string{"HOME=" + t.TempDir(), "KUBECONFIG=" + os.DevNull}, strings.NewReader(values)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// release holds the rendered objects by KIND/NAME, and each one's JSON.
type release struct {
	*testing.T
	objects map[string]object
	text    map[string]string
}

func render(t *testing.T, values string) release {
	t.Helper()
	out, err := template(t, values)
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	r := release{t, map[string]object{}, map[string]string{}}
	for document := range strings.SplitSeq(out, "\n---\n") {
		var tree any
		var o object
		must(t, yaml.Unmarshal([]byte(document), &tree))
		text, err := json.Marshal(tree)
		must(t, cmp.Or(err, json.Unmarshal(text, &o)))
		r.objects[o.Kind+"/"+o.Metadata.Name], r.text[o.Kind+"/"+o.Metadata.Name] = o, string(text)
	}
	return r
}

func (r release) has(name string, texts ...string) {
	r.Helper()
	for _, text := range texts {
		if !strings.Contains(r.text[name], text) {
			r.Errorf("%s lacks %s:\n%.3000s", name, text, r.text[name])
		}
	}
}

// broker loads a Pod's settings as the broker does, with made-up contents for the mounted files.
func (r release) broker(pod string) (*config.Broker, config.Settings) {
	r.Helper()
	dir, properties := r.TempDir(), r.objects["ConfigMap/millrace"].Data[pod+".properties"]
	properties = regexp.MustCompile(`/etc/millrace/.*`).ReplaceAllStringFunc(properties, func(path string) string {
		local := filepath.Join(dir, filepath.Base(path))
		content := "content-of-" + filepath.Base(path) + "-as-mounted"
		if strings.Contains(path, "/tls/") {
			content = "-----BEGIN DATA-----\nAAAA\n-----END DATA-----"
		}
		must(r, os.WriteFile(local, []byte(content), 0o600))
		return local
	})
	must(r, os.WriteFile(filepath.Join(dir, "file"), []byte(properties), 0o600))
	merged, err := settings.Merge(settings.Flags{ConfigFile: filepath.Join(dir, "file")}, []string{"HOST_IP=192.0.2.7"})
	must(r, err)
	b, err := config.ParseBroker(merged)
	must(r, err)
	return b, merged
}

func TestDefaults(t *testing.T) {
	t.Parallel()
	r := render(t, "")
	b, set := r.broker("millrace-1")
	bt.Want(t, "advertised", b.Listeners[0].AdvertisedHost, "millrace-1.millrace-nodes.shop.svc.cluster.local")
	bt.Want(t, "own peer address", b.Cluster.Addresses[1], b.Cluster.Listener.AdvertisedHost+":9093")
	bt.Want(t, "minimum", set["min.insync.replicas"].Value, "2")
	bt.Want(t, "protocol", b.Listeners[0].Protocol, "SASL_PLAINTEXT")
	bt.Want(t, "ACLs, and logins on the admin endpoint", b.Access.Authorizer && b.AdminLogin, true)
	pod := r.objects["StatefulSet/millrace"].Spec.Template.Spec
	bt.Want(t, "seconds from the end of the wait to the kill", pod.TerminationGracePeriodSeconds-int(b.Cluster.ShutdownWait.Seconds()), 60)
	r.has("StatefulSet/millrace", `{"name":"GOMEMLIMIT","value":"1433MiB"}`, "/readyz/caught-up", "kubernetes.io/hostname")
	r.has("PodDisruptionBudget/millrace", `"maxUnavailable":1`)
	for name, text := range render(t, "").text {
		bt.Want(t, "a second rendering of "+name, text, r.text[name])
	}
}

// A rendering cannot tell an existing release from a new one under every tool, so the same settings must suit both.
func TestOldCompressionSettingConcernsOnlyExistingReleases(t *testing.T) {
	t.Parallel()
	f := func(settings *config.Resolver, plain, compacted config.Compression) {
		t.Helper()
		bt.Want(t, "a plain topic", settings.Topic(nil).Compression, plain)
		bt.Want(t, "a compacted topic", settings.Topic(map[string]string{"cleanup.policy": "compact"}).Compression, compacted)
	}
	upgraded := func(b *config.Broker) *config.Resolver {
		return config.NewResolver(b, map[string]string{config.OldKeepDefault: string(b.StaticKeep())}, nil)
	}
	b, _ := render(t, "").broker("millrace-0")
	f(config.NewResolver(b, nil, nil), config.CompressionProducer, config.CompressionProducer)
	f(upgraded(b), config.CompressionProducer, config.CompressionUncompressed)

	b, _ = render(t, "settings: {millrace.keep.compressed: null}").broker("millrace-0")
	f(upgraded(b), config.CompressionUncompressed, config.CompressionUncompressed)
}

func TestOnlyChangedSettingsRestartNodes(t *testing.T) {
	t.Parallel()
	checksum := func(values string) string {
		return render(t, values).objects["StatefulSet/millrace"].Spec.Template.Metadata.Annotations["checksum/settings"]
	}
	before := checksum("")
	bt.Want(t, "after scaling and with topics", checksum("{replicas: 5, apply: {configMap: topics}}"), before)
	bt.Want(t, "a new setting keeps the checksum", checksum("settings: {num.partitions: 3}") == before, false)
}

func TestSettingsKeepTheirValues(t *testing.T) {
	t.Parallel()
	r := render(t, `
replicas: 1
resources: {limits: {memory: 1.5G}}
settings:
  log.retention.ms: 604800000
  log.cleaner.min.cleanable.ratio: 0.25
  auto.create.topics.enable: false
  group.initial.rebalance.delay.ms: 0
  min.insync.replicas: null
  broker.rack: "Zürich {{ .Values }}\nlisteners=x \\d"
`)
	_, set := r.broker("millrace-0")
	for name, want := range map[string]string{
		"log.retention.ms": "604800000", "log.cleaner.min.cleanable.ratio": "0.25", "auto.create.topics.enable": "false",
		"group.initial.rebalance.delay.ms": "0", "min.insync.replicas": "", "broker.rack": "Zürich {{ .Values }}\nlisteners=x \\d",
	} {
		bt.Want(t, name, set[name].Value, want)
	}
	r.has("StatefulSet/millrace", `"1001MiB"`)
}

func TestRacksOfferLocalConsumersAndCompression(t *testing.T) {
	t.Parallel()
	f := func(values string, local, compressed bool) {
		t.Helper()
		b, _ := render(t, values).broker("millrace-0")
		bt.Want(t, values+": local consumers", b.Cluster.RackAwareSelector, local)
		bt.Want(t, values+": compression", b.Cluster.CompressReplication, compressed)
	}
	f("racks: {enabled: false}", false, false)
	f("racks: {enabled: true}", true, false)
	f("racks: {enabled: true, localConsumers: null, compression: null}", true, false) // as under --reuse-values
	f("racks: {enabled: true, localConsumers: false, compression: true}", false, true)
	f(`{racks: {enabled: true, compression: true}, settings: {millrace.replication.compression: none,
  replica.selector.class: org.apache.kafka.common.replica.RackAwareReplicaSelector}}`, true, false)

	out, err := template(t, "racks: {compression: true}")
	bt.Want(t, "compression without racks is refused", err != nil && strings.Contains(out, "needs racks.enabled"), true)
}

func TestValuesAsPeopleWriteThem(t *testing.T) {
	t.Parallel()
	_, set := render(t, `
enabled: true
auth: {enabled: true, superUsers: ["User:anna", bert]}
external: {type: NodePort}
settings:
  min: {insync: {replicas: 3}}
  log.cleanup.policy: [compact, delete]
  log.retention.ms: 9223372036854775807
  config.providers: env
  config.providers.env.class: org.apache.kafka.common.config.provider.EnvVarConfigProvider
  broker.rack: ${env:HOST_IP}
`).broker("millrace-0")
	for name, want := range map[string]string{
		"min.insync.replicas": "3", "log.cleanup.policy": "compact,delete", "log.retention.ms": "9223372036854775807",
		"broker.rack": "192.0.2.7", "super.users": "User:admin;User:anna;User:bert",
	} {
		bt.Want(t, name, set[name].Value, want)
	}
}

const everything = `
replicas: 4
image: {pullSecrets: [registry]}
storage: {className: fast}
shrinkThrottle: 50MB
shrinkKeepFree: 5
tls: {certManager: {issuerRef: {name: ca, kind: ClusterIssuer}, extraNames: [kafka.example.org]}}
auth: {enabled: true, superUsers: [anna], clientCASecret: clients}
apply:
  resources: [{apiVersion: kafka.strimzi.io/v1, kind: KafkaTopic, metadata: {name: orders}, spec: {config: {retention.ms: 604800000}}}]
  configMap: topics
  secrets: [anna]
  prune: true
  exact: true
external:
  type: LoadBalancer
  domain: example.org
  nodes: [{host: 192.0.2.1, annotations: {address: first}}, {host: "2001:db8::2"}]
  annotations: {scheme: internal}
  sourceRanges: [192.0.2.0/24]
racks: {enabled: true}
tiering: {url: "s3://logs/prod", region: west, endpoint: "https://s3.example.org", credentialsSecret: s3}
mqtt: {enabled: true}
monitoring: {serviceMonitor: true, alerts: true, jmxRules: true, dashboard: true, labels: {release: prometheus}}
networkPolicy: {enabled: true, clients: [], admin: []}
spread: required
nodeSelector: {disk: ssd}
tolerations: [{key: kafka, operator: Exists}]
affinity: {nodeAffinity: {}}
priorityClassName: high
podLabels: {team: data}
podAnnotations: {note: kept}
serviceAccountAnnotations: {role: logs}
extraEnv: [{name: MILLRACE_LOG_LEVEL, value: warn}]
extraVolumes: [{name: scratch, emptyDir: {}}]
extraVolumeMounts: [{name: scratch, mountPath: /scratch}]
`

func TestEverythingOn(t *testing.T) {
	t.Parallel()
	r := render(t, everything)
	for pod, want := range map[string]string{"0": "192.0.2.1", "1": "2001:db8::2", "3": "millrace-3.example.org"} {
		b, set := r.broker("millrace-" + pod)
		bt.Want(t, "advertised outside", b.Listeners[2].AdvertisedHost+" "+b.Listeners[3].AdvertisedHost, want+" "+want)
		bt.Want(t, "protocols", b.Listeners[0].Protocol+" "+b.Listeners[2].Protocol, "SASL_SSL SASL_SSL")
		bt.Want(t, "ACLs, HTTPS and MQTT", b.Access.Authorizer && b.AdminTLS && len(b.MQTT.Listeners) == 1, true)
		bt.Want(t, "super users", strings.Join(b.Access.SuperUsers, " "), "User:admin User:anna")
		bt.Want(t, "rack", b.Rack, "content-of-rack-as-mounted")
		bt.Want(t, "store", set["millrace.tier.url"].Value+" "+set["millrace.tier.region"].Value, "s3://logs/prod west")
	}
	r.has("Certificate/millrace", `"ipAddresses":["192.0.2.1","2001:db8::2"]`, `"*.example.org"`, `"kafka.example.org"`,
		`"*.millrace-nodes.shop.svc.cluster.local"`, `"secretName":"millrace-tls"`)
	r.has("Service/millrace-0-external", `"address":"first"`, `"scheme":"internal"`, `"192.0.2.0/24"`, `pod-name":"millrace-0"`)
	r.has("Service/millrace-external", `hostname":"millrace.example.org"`, `"port":8883`)
	bt.Want(t, "another node's annotation", r.objects["Service/millrace-1-external"].Metadata.Annotations["address"], "")
	r.has("ServiceMonitor/millrace", `"scheme":"https"`, `"release":"prometheus"`, "kubernetes_pod_name",
		`"millrace","targetLabel":"strimzi_io_cluster"`, `"millrace-kafka","targetLabel":"strimzi_io_name"`)
	r.has("PrometheusRule/millrace-jmx", `"release":"prometheus"`, `"record":"kafka_server_`)
	r.has("PrometheusRule/millrace", `"spec":{"groups":[`, "{{ $labels.instance }}")
	r.has("NetworkPolicy/millrace", `{"ports":[{"port":9094},{"port":9096},{"port":8883}]}`, `[{"port":9092},{"port":9095},{"port":8883}]`)
	bt.Want(t, "the admin port is open", strings.Contains(r.text["NetworkPolicy/millrace"], "9644"), false)
	r.has("ConfigMap/millrace", "604800000")
	r.has("ServiceAccount/millrace", `"role":"logs"`)
	r.has("StatefulSet/millrace", `"registry"`, `"fast"`, `"secretRef":{"name":"s3"}`, `"DoNotSchedule"`, `"ssd"`, `"Exists"`,
		"nodeAffinity", `"high"`, `"team":"data"`, `"note":"kept"`, "MILLRACE_LOG_LEVEL", `"/scratch"`, "topology.kubernetes.io/zone")
	dashboard, err := os.ReadFile("../../docs/grafana.json")
	must(t, err)
	bt.Want(t, "the dashboard is the manual's", r.objects["ConfigMap/millrace-dashboard"].Data["millrace.json"] == string(dashboard), true)
	for name, o := range r.objects {
		for _, pod := range []podSpec{o.Spec.podSpec, o.Spec.Template.Spec} {
			for _, c := range slices.Concat(pod.InitContainers, pod.Containers) {
				checkContainer(t, name, pod, c)
			}
		}
	}
}

// checkContainer checks that the program has the container's command and flags, and that the Pod has its volumes.
func checkContainer(t *testing.T, name string, pod podSpec, c container) {
	var out bytes.Buffer
	app := base.App{Args: append(c.Args, "--help"), Out: &out, Err: &out}
	if cli.Run(&app) != 0 || !strings.Contains(out.String(), "millrace "+c.Args[0]) {
		t.Errorf("%s: %q: %s", name, c.Args, &out)
	}
	for _, m := range c.VolumeMounts {
		if m.Name != "data" && !slices.ContainsFunc(pod.Volumes, func(v volume) bool { return v.Name == m.Name }) {
			t.Errorf("%s has no volume %s", name, m.Name)
		}
	}
}

func TestNodePortsAndOwnSecrets(t *testing.T) {
	t.Parallel()
	r := render(t, `{external: {type: NodePort, allowAnonymous: true}, existingSecret: ours, tls: {secretName: pair},
auth: {enabled: false}, tiering: {url: "s3://logs", podRole: true}, clusterDomain: k8s.test}`)
	b, set := r.broker("millrace-2")
	bt.Want(t, "protocol", b.Listeners[1].Protocol, "SSL")
	bt.Want(t, "host", b.Listeners[1].AdvertisedHost, "192.0.2.7")
	bt.Want(t, "port", b.Listeners[1].AdvertisedPort, r.objects["Service/millrace-2-external"].Spec.Ports[0].NodePort)
	bt.Want(t, "first peer", b.Cluster.Addresses[0], "millrace-0.millrace-nodes.shop.svc.k8s.test:9093")
	bt.Want(t, "credentials", set["millrace.tier.credentials"].Value, "instance")
	bt.Want(t, "the Job that creates a Secret", r.text["Job/millrace-secret"], "")
	r.has("StatefulSet/millrace", `"secretName":"ours"`, `"secretName":"pair"`)
}

func TestBadValuesAreRefused(t *testing.T) {
	for values, want := range map[string]string{
		"replica: 3":                                                "replica",
		"replicas: 2":                                               "use 1, or 3 and more",
		"settings: {listeners: x}":                                  "settings.listeners: the chart sets this",
		"settings: {millrace.admin.token: x}":                       "settings.millrace.admin.token: the chart sets this",
		"settings: {log: {dirs: /x}}":                               "settings.log.dirs: the chart sets this",
		"resources: {limits: {memory: 2GB}}":                        "memory",
		"{external: {type: NodePort}, auth: {enabled: false}}":      "set auth.enabled=true",
		"auth: {enabled: 'false'}":                                  "enabled",
		"external: {domain: example.org}":                           "set external.type",
		"external: {type: LoadBalancer, allowAnonymous: true}":      "Pod 0 has no address to advertise",
		"tls: {secretName: a, certManager: {issuerRef: {name: b}}}": "set either secretName",
		"tiering: {region: west}":                                   "set tiering.url",
		"auth: {enabled: true, clientCASecret: a}":                  "clientCASecret needs",
		"maintenance: [3]":                                          "there is no Pod 3",
		"monitoring: {strimziLabels: true}":                         "needs monitoring.serviceMonitor",
		"apply: {prune: true}":                                      "nothing to apply",
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			if out, err := template(t, values); err == nil || !strings.Contains(out, want) {
				t.Errorf("%s: %v: %.500s", values, err, out)
			}
		})
	}
}

func TestKeyWithoutValueDropsNoDefault(t *testing.T) {
	t.Parallel()
	for values, key := range map[string]string{
		"settings:\n  # num.partitions: 3": "settings",
		"auth:\n  enabled: true\n  acls:":  "auth.acls",
		"tls:":                             "tls",
		"shutdownWaitSeconds:":             "shutdownWaitSeconds",
	} {
		if out, err := template(t, values); err == nil || !strings.Contains(out, " "+key+" has no value") {
			t.Errorf("%s: %v: %.500s", values, err, out)
		}
	}
	const values = `{podLabels: null, podAnnotations: null, serviceAccountAnnotations: null, tolerations: null, affinity: null,
extraEnv: null, spread: required, auth: {superUsers: null, enabled: true}, tls: {certManager: {extraNames: null, issuerRef: {name: ca}}},
external: {nodes: null, annotations: null, type: LoadBalancer, domain: example.org}}`
	r := render(t, values)
	for name, text := range render(t, regexp.MustCompile(`\w+: null,`).ReplaceAllString(values, "")).text {
		bt.Want(t, name+" with keys whose default is empty", r.text[name], text)
	}
}

func TestRequiredSpreadKeepsPodsApart(t *testing.T) {
	t.Parallel()
	const own = "affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: shelf}]}}"
	render(t, "spread: required\n"+own).has("StatefulSet/millrace",
		`Execution":[{"topologyKey":"shelf"},{"labelSelector":`, `"topologyKey":"kubernetes.io/hostname"}]`)
}

func TestClientCertificatesGetPortsOfTheirOwn(t *testing.T) {
	t.Parallel()
	const secured = "tls: {secretName: pair}\nexternal: {type: NodePort}\nauth: {enabled: true"
	r := render(t, secured+", clientCASecret: clients}")
	b, set := r.broker("millrace-2")
	var listeners []string
	for _, l := range b.Listeners {
		listeners = append(listeners, fmt.Sprint(l.Protocol, " ", l.Port, " ", l.AdvertisedPort))
	}
	bt.Want(t, "listeners", strings.Join(listeners, ", "), "SASL_SSL 9092 9092, SSL 9095 9095, SASL_SSL 9094 30095, SSL 9096 30195")
	for _, name := range []string{"mtls", "external_mtls"} {
		bt.Want(t, name, set["listener.name."+name+".ssl.client.auth"].Value, "required")
	}
	r.has("Service/millrace", `"port":9095`)
	r.has("Service/millrace-external", `"nodePort":30192,"port":9096`)
	r.has("Service/millrace-2-external", `"nodePort":30195,"port":9096`)
	r.has("StatefulSet/millrace", `{"items":[{"key":"ca.crt","path":"ca.crt"}],"secretName":"clients"}`)
	for name, text := range render(t, secured+"}").text {
		bt.Want(t, name+" has them without a CA", strings.Contains(strings.ToLower(text), "mtls"), false)
	}
}

// With --reuse-values, Helm takes the defaults of the chart that was installed, which lack the newer keys.
func TestValuesOfTheLastRelease(t *testing.T) {
	t.Parallel()
	const values = `{jobs: null, maintenance: null, auth: {clientCASecret: null, enabled: true}, apply: {exact: null, configMap: topics},
monitoring: {jmxRules: null, strimziLabels: null, serviceMonitor: true}}`
	r := render(t, values)
	for name, text := range render(t, regexp.MustCompile(`\w+: null,`).ReplaceAllString(values, "")).text {
		bt.Want(t, name, r.text[name], text)
	}
	bt.Want(t, "a policy that would cut off other namespaces", r.text["NetworkPolicy/millrace"], "")
}

func TestOpenClusterMustBeAskedFor(t *testing.T) {
	t.Parallel()
	b, _ := render(t, "auth: {enabled: false}").broker("millrace-0")
	bt.Want(t, "open", b.Listeners[0].Protocol == "PLAINTEXT" && !b.Access.Enabled, true)
}
