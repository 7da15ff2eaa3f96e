package strimzi

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
)

func topic(name, spec string) string {
	return fmt.Sprintf("---\napiVersion: kafka.strimzi.io/v1beta2\nkind: KafkaTopic\nmetadata: {name: %s}\nspec:\n  %s\n",
		name, strings.ReplaceAll(spec, "\n", "\n  "))
}

func user(name, spec string) string {
	return strings.Replace(topic(name, spec), "KafkaTopic", "KafkaUser", 1)
}

func rules(list ...string) string {
	return "authorization:\n  type: simple\n  acls:\n  - " + strings.Join(list, "\n  - ")
}

const withPassword = "authentication: {type: scram-sha-512}"

func read(text string) *Files {
	files := new(Files)
	files.Add("f", []byte(cmp.Or(text, "# nothing")))
	return files
}

func describe(files *Files) string {
	var lines []string
	for _, d := range files.Resources {
		lines = append(lines, d.ID.String())
		for _, item := range d.Items.sorted() {
			lines = append(lines, strings.TrimSuffix(item.String()+"="+d.Items[item], "="))
		}
	}
	return strings.Join(lines, "; ")
}

func TestFiles(t *testing.T) {
	f := func(text, want string) {
		t.Helper()
		for _, saved := range []string{text, "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n"), "# a\n\n\ufeff" + text} {
			if files := read(saved); describe(files) != want || len(files.Faults) > 0 {
				t.Errorf("%q: %s, faults %v; want %s", saved, describe(files), files.Faults, want)
			}
		}
	}
	f(topic("a", ""), "topic a")
	f(topic("a", "topicName: A_b\npartitions: '3'\nreplicas: 2.0"), "topic A_b; partitions=3; replicas=2")
	f(topic("a", "config: {a: 6.048e+08, b: 9.223372036854776e+18, c: 1_000, d: [compact, delete], e: 0.50, f: '010', g: ''}"),
		"topic a; config a=604800000; config b=9223372036854775807; config c=1000; config d=compact,delete; config e=0.5; "+
			"config f=010; config g")
	f(topic("a", "partitions: &n 2\nreplicas: *n\nconfig: {<<: {x: 1, y: 2}, y: 3}"),
		"topic a; partitions=2; replicas=2; config x=1; config y=3")
	f("kind: Secret\nstringData: {a: b}\n---\n---\nprose\n---\napiVersion: kafka.strimzi.io/v1\nkind: Kafka\n"+topic("a", ""), "topic a")
	f(`{"kind": "List", "items": [{"apiVersion": "kafka.strimzi.io/v1", "kind": "kafkatopic", "metadata": {"name": "a", "uid": "x"},`+
		"\n\t"+`"status": {"topicName": "a"}}]}`, "topic a")
	f(topic("a", "config: {a: yes, b: Off, c: 'no', d: 1}"), "topic a; config a=true; config b=false; config c=no; config d=1")
	f(topic("offsets", "topicName: __consumer_offsets"), "")
	f(user("a", withPassword+"\nquotas: {producerByteRate: 1.048576e+06, controllerMutationRate: 0.5}\ntemplate: {secret: {}}"),
		"user a; password; quota controller_mutation_rate=0.5; quota producer_byte_rate=1048576")
	f(user("a", "authentication: {type: TLS}\n"+rules("{resource: {type: cluster}, operation: idempotentwrite}",
		"{resource: {type: transactionalId, name: t, patternType: prefix}, operations: [Write, Write], type: deny, host: 10.0.0.1}")),
		`user CN=a; acl allow IdempotentWrite on cluster; acl deny Write on transactionalId prefix "t" from 10.0.0.1`)
}

func TestFaultsNameTheLine(t *testing.T) {
	f := func(text, want string) {
		t.Helper()
		faults := read(text).Faults
		if len(faults) != 1 || !strings.HasPrefix(faults[0].String(), want) || strings.Contains(faults[0].Text, "hunter2") {
			t.Errorf("%s\nfaults %q, want one that begins with %q", text, faults, want)
		}
	}
	f(topic("a", "replicas: 1\npartition: 3"), "f:7: spec.partition is unknown")
	f(topic("a", "partitions: 0"), `f:6: spec.partitions "0" must be a whole number from 1`)
	f(topic("a", "replicas: 40000"), `f:6: spec.replicas "40000" must be`)
	f(topic("a", "partitions: .nan"), `f:6: spec.partitions "NaN" must be`)
	f(topic("a", "partitions: 1\npartitions: 2"), "f:7: spec.partitions is also set in line 6")
	f(topic("a", "config:\n  retention.ms:"), "f:7: spec.config.retention.ms has no value")
	f(topic("a", "config:\n  retention:\n    ms: 1"), "f:7: spec.config.retention must be a single value")
	f(topic("a", "")+"config: {}", "f:7: config is unknown")
	f(topic("a", "topicName:"), "f:6: spec.topicName is missing")
	f(topic("a b", ""), "f:4: metadata.name is wrong")
	f(topic("''", ""), "f:4: metadata.name is empty")
	f(topic("{{ .Name }}", ""), "f:4: metadata.name must be a single value")
	f(topic("a", "")+topic("b", "topicName: a"), "f:10: topic a is also declared at f:4")
	f(topic("a.b", "")+topic("a_b", ""), "f:10: topic a_b differs only in dots and underscores from a.b at f:4")
	f(topic("a", "")+topic("b", "")[4:], "f:7: apiVersion is also set in line 2; is a --- missing")
	f(topic("a, labels: {strimzi.io/cluster: x}", "")+topic("b, labels: {strimzi.io/cluster: y}", ""), "f:10: metadata.labels.strimzi.io/")
	f(strings.Replace(topic("a", ""), "KafkaTopic", "KafkaTopik", 1), "f:3: kind must be KafkaTopic")
	f(strings.Replace(topic("a", ""), "strimzi.io", "example.org", 1), "f:2: apiVersion must be kafka.strimzi.io/v1")
	f("metadata: {name: a}\nspec: {}", "f:1: kind is missing")

	f(topic("a", "partitions: 1\nreplicas: 1")+" config: {}\n"+topic("b", ""), "f:8: not valid YAML")
	f(topic("a", "partitions: 1")+"\treplicas: 1\n", "f:7: not valid YAML")
	f(topic("a", "partitions: 1\n# caf\xe9\nreplicas: 1"), "f:7: not valid YAML")
	f("a:\u00a0b\nc: d\n", "f:2: not valid YAML: mapping values are not allowed in this context; this line or the one before has a no-break")
	f("kind: Secret\nstringData:\n  a: *hunter2\n  b: c\n", "f:3: not valid YAML: a value that begins with *")

	for _, password := range []string{"hunter2", "{hunter2}", "{value: hunter2}", "{valueFrom: {secretKeyRef: {name: .., key: k}}}"} {
		f(user("a", "authentication:\n  type: scram-sha-512\n  password: "+password), "f:8: spec.authentication.password must hold only")
	}
	f(user("a", "authentication: {type: plain}"), `f:6: spec.authentication.type "plain" must be one of scram-sha-512, tls,`)
	f(user("'*'", withPassword), "f:4: metadata.name is wrong")
	f(user("a", "quotas: {producerByteRate: 10MB}"), `f:6: spec.quotas.producerByteRate "10MB" must be`)
	f(user("a", rules("resource: {type: topic}\n    operations: [Read]")), "f:9: spec.authorization.acls[0].resource.name is missing")
	f(user("a", rules("resource: {type: cluster}")), "f:9: spec.authorization.acls[0].operations must list")
	f(user("a", rules("resource: {type: cluster}\n    operations:\n    - Read\n    - Raed")),
		"f:12: spec.authorization.acls[0].operations[1]")
	f(user("a", rules("{resource: {type: cluster}, operation: All, host: a.example}")), "f:9: spec.authorization.acls[0] is wrong: host")
}

func TestStrimziClusterSelects(t *testing.T) {
	files := Files{StrimziCluster: "y"}
	files.Add("f", []byte(topic("a, labels: {strimzi.io/cluster: x}", "")+topic("b, labels: {strimzi.io/cluster: y}", "")+topic("c", "")))
	if got := describe(&files); got != "topic b; topic c" || files.Skipped != 1 || len(files.Faults) > 0 {
		t.Errorf("%s; skipped %d, faults %v", got, files.Skipped, files.Faults)
	}
}

func TestSecretOfAUser(t *testing.T) {
	f := func(text, path, variable string) {
		t.Helper()
		if s := read(text).Resources[0].Secret; s.Path() != path || s.Variable() != variable {
			t.Errorf("%q and %q, want %q and %q", s.Path(), s.Variable(), path, variable)
		}
	}
	f(user("my-app", withPassword), "my-app/password", "MILLRACE_SECRET_MY_APP_PASSWORD")
	f(user("../a", withPassword), "", "MILLRACE_SECRET____A_PASSWORD")
	f(user("a", "authentication: {type: scram-sha-512, password: {valueFrom: {secretKeyRef: {name: s.1, key: k}}}}"),
		"s.1/k", "MILLRACE_SECRET_S_1_K")
}

// FuzzFiles checks that a fault is at a line of the file, and that files without one can be applied and exported.
func FuzzFiles(f *testing.F) {
	f.Add(topic("a", "partitions: &n 2\nreplicas: *n\nconfig: {<<: {x: 1}, y: [a, 0.5]}"))
	f.Add(user("a", withPassword+"\nquotas: {requestPercentage: 5}\n"+rules("{resource: {type: group, name: g}, operations: [Read]}")))
	f.Add("kind: Kustomization\nresources: [a]\npatches: [{path: f, target: {kind: Kafka.*}}]\n---\nobjects: [&a {kind: KafkaUser, spec: *a}]")
	f.Add("&a {kind: List, items: [*a], <<: *a}")
	f.Fuzz(func(t *testing.T, text string) {
		files := read(text)
		files.CheckKustomizations()
		for _, fault := range files.Faults {
			if fault.Place.Line < 1 || fault.Place.Line > len(text)+1 {
				t.Fatal(fault)
			}
		}
		if len(files.Faults) == 0 {
			m := newModel()
			m.apply(files, Options{Owner: "o"}, -1)
			m.wantExportable(t)
		}
	})
}

func TestFilesHaveABoundedCost(t *testing.T) {
	f := func(text, want string) {
		t.Helper()
		if files := read(text); !strings.Contains(fmt.Sprint(files.Faults, files.Skipped), want) {
			t.Errorf("%.60q: faults %.200v, want %q", text, files.Faults, want)
		}
	}
	laughs := "a0: &a0 {x: y}\n"
	for i := 1; i < 80; i++ {
		laughs += fmt.Sprintf("a%d: &a%[1]d {<<: [*a%d, *a%[2]d]}\n", i, i-1)
	}
	f(laughs, "the aliases")
	f("a: &a {<<: *a}", "the aliases")
	f("["+strings.Repeat("1,", 5<<20)+"1]", "[] 1")
	f("kind: KafkaTopic\nspec: ["+strings.Repeat("1,", 5<<20)+"1]", "too many values")
	var keys strings.Builder
	for i := range 50_000 {
		fmt.Fprintf(&keys, "k%d: v\n", i)
	}
	f(keys.String(), "[] 1")
	f("kind: Kafka # strimzi\n---\nkind: ConfigMap\ndata: ["+strings.Repeat("1,", 5<<20)+"1]", "[] 2")
	var many Files
	for range 3 {
		many.Add("f", []byte("a: &a ["+strings.Repeat("1,", 300)+"1]\nb: ["+strings.Repeat("*a,", 1000)+"1]"))
	}
	if !strings.Contains(fmt.Sprint(many.Faults), "the aliases") {
		t.Errorf("many files: %v", many.Faults)
	}
}
