package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"millrace/test/brokertest"
)

func resourceFile(kind, metadata, spec string) string {
	return fmt.Sprintf("---\napiVersion: kafka.strimzi.io/v1\nkind: %s\nmetadata: {name: %s}\nspec: {%s}\n", kind, metadata, spec)
}

func userFile(name, operation string) string {
	return resourceFile("KafkaUser", name, "authentication: {type: scram-sha-512}, "+
		"authorization: {type: simple, acls: [{resource: {type: topic, name: orders}, operations: ["+operation+"]}]}")
}

// put writes a file and the directories that lead to it.
func (s *secured) put(name string, lines ...string) {
	if err := os.MkdirAll(filepath.Dir(filepath.Join(s.dir, name)), 0o700); err != nil {
		s.Fatal(err)
	}
	s.write(name, lines...)
}

func (s *secured) remove(name string) {
	if err := os.Remove(filepath.Join(s.dir, name)); err != nil {
		s.Fatal(err)
	}
}

func TestI30PruneSparesWhatStillHasAFile(t *testing.T) {
	brokertest.Long(t)
	s := newSecured(t)
	s.serve()
	topic := func(name, label, spec string) string {
		return resourceFile("KafkaTopic", name+", labels: {strimzi.io/cluster: "+label+"}", spec)
	}
	const prune = "apply --owner shop --prune @admin -f DIR/kafka"
	s.put("kafka/one/a.yaml", topic("a", "x", ""), topic("b", "y", ""))
	s.put("kafka/two/c.yaml", topic("c", "x", ""))
	s.want(0, "2 created", "", prune+" --strimzi-cluster x")
	s.want(0, "1 created, 0 changed, 0 deleted, 0 unchanged;", "", prune+" --strimzi-cluster y")
	s.put("kafka/one/a.yaml", topic("a", "typo", ""), topic("b", "y", ""))
	s.want(0, `! topic a \(still declared at .*a.yaml:4, .* is typo\)\n.* 0 deleted`, "", prune+" --strimzi-cluster x")
	s.put("kafka/one/a.yaml", topic("a", "x", "topicName: A"), topic("b", "x", ""))
	s.want(0, `\+ topic A .*\n! topic a \(topicName .*\n.* 0 deleted`, "", prune)

	for _, part := range []string{"/one", "/two/c.yaml"} {
		s.want(0, "only a part of this owner's files.*\n.* 0 deleted", "", prune+part)
	}
	s.put("kafka/two/c.yaml", "a: [")
	s.want(1, "c.yaml:1: --prune would delete topic c, but this file of the same owner has a fault", "", prune+"/one")
	s.put("kafka/two/c.yaml", "")
	s.want(1, "c.yaml: --prune would delete topic c, but this is empty", "", prune)
	s.remove("kafka/two/c.yaml")
	s.put("kafka/two/c.yaml.txt", topic("c", "x", ""))
	s.want(1, "c.yaml.txt: --prune would delete topic c, but this is not read", "", prune)
	s.remove("kafka/two/c.yaml.txt")
	s.want(1, "two: --prune would delete topic c, but this directory is empty", "", prune)
	s.remove("kafka/two")
	s.want(0, "^- topic c\n.* 1 deleted", "", prune)
	s.want(0, `\nA .*\n_millrace_apply .*\na .*\nb .*\n$`, "", "topic list --internal @admin")
}

func TestPruneSparesTheRestOfAnotherCheckout(t *testing.T) {
	brokertest.Long(t)
	s := newSecured(t)
	s.serve()
	const prune = "apply --owner shop --prune @admin -f DIR/"
	for _, checkout := range []string{"1", "2", "3"} {
		s.put(checkout+"/one/a.yaml", resourceFile("KafkaTopic", "a", ""))
		s.put(checkout+"/two/b.yaml", resourceFile("KafkaTopic", "b", ""))
	}
	s.want(0, "2 created", "", prune+"1")
	for _, part := range []string{"2/one", "3/one/a.yaml", "2/two", "3/one"} {
		s.want(0, "only a part of this owner's files.*\n.* 0 deleted", "", prune+part)
	}
	s.remove("2/two/b.yaml")
	s.remove("2/two")
	s.want(0, "^- topic b\n.* 1 deleted", "", prune+"2") // Stale checkouts do not count.
}

func TestI31FilesCannotReplaceTheDeploymentsLogin(t *testing.T) {
	s := newSecured(t)
	s.write("password", "of-the-chart")
	s.write("chart.properties", s.read("client.properties"), "sasl.username=admin", "sasl.password=of-the-chart")
	s.serve("--set", "millrace.bootstrap.admin.password.file="+s.dir+"/password")
	const apply = "apply -f - --owner chart --secrets DIR/secrets --exact --prune @chart"
	s.put("secrets/admin/password", "of-the-application")
	s.put("secrets/job/password", "of-the-application")
	s.want(1, "stdin:5: user admin is the login .* another name.*\n.*nothing was changed", userFile("admin", "Read"), apply)
	s.want(1, "user job is the login", userFile("job", "Read"), apply+" --protect-user job")
	s.put("secrets/admin/password", "of-the-chart")
	s.want(0, "warning: stdin:4: user admin is a super user", userFile("admin", "Read"), apply)
	s.want(0, "- user admin\n    - acl allow Read.*\n1 created, 0 changed, 1 deleted, 0 unchanged\n$", userFile("job", "Read"), apply)
	s.want(0, "admin", "", "user list @chart")
}

func TestI31FilesCannotReplaceASuperUsersPassword(t *testing.T) {
	s := newSecured(t)
	s.serve()
	const apply = "apply -f - --owner shop --secrets DIR/secrets "
	admin := resourceFile("KafkaUser", "admin", "authentication: {type: scram-sha-512}")
	s.put("secrets/admin/password", "of-the-application")
	s.want(1, "stdin:5: files may not replace the password of admin.*\n.*nothing was changed", admin, apply+"@admin")
	s.want(0, "admin", "", "user list @admin")

	s.want(0, "", "of-the-application", "user passwd admin @admin")
	s.write("new.properties", s.read("client.properties"), "sasl.username=admin", "sasl.password=of-the-application")
	s.want(0, "1 unchanged", admin, apply+"@new")
}

func TestI32ExactRevokesAndDeletesNoResource(t *testing.T) {
	s := newSecured(t)
	s.serve()
	const apply = "apply -f - --owner shop --secrets DIR/secrets @admin"
	s.put("secrets/anna/password", "hunter2")
	s.write("anna.properties", s.read("client.properties"), "sasl.username=anna", "sasl.password=hunter2")
	orders := resourceFile("KafkaTopic", "orders", "")
	s.want(0, "3 created", orders+resourceFile("KafkaTopic", "old", "")+userFile("anna", "All"), apply)
	s.want(0, "", "", "config set topic orders max.message.bytes=1000 retention.ms=-1 @admin")
	files := orders + userFile("anna", "Read")
	s.want(0, "1 right that the files do not grant is still in force: revoke with --exact\n$", files, apply)
	s.want(0, `- config max.message.bytes: 1000\n +! config retention.ms: -1 .*604800000, keeps less(?s:.*)- acl allow All.*\n`+
		`! topic old .*\n.* 0 deleted, 0 unchanged, 1 kept despite a difference\n$`, files, apply+" --exact")
	s.want(1, "(?i)authoriz|permission", "", "topic delete orders @anna")
	s.want(0, "2 rights that the files do not grant are still in force: revoke with --prune\n$", orders, apply+" --exact")
	s.want(0, "", userFile("anna", "Read"), strings.Replace(apply, "shop", "other", 1))
	s.want(0, "still in force: see the lines with !\n$", orders, apply+" --exact")
}

func TestI33PatchIsNotTakenForTheResource(t *testing.T) {
	s := &secured{T: t, dir: t.TempDir()}
	s.put("base/orders.yaml", resourceFile("KafkaTopic", "orders", "config: {retention.ms: -1}"))
	s.put("prod/patches/orders.yaml", resourceFile("KafkaTopic", "orders", "partitions: 6"))
	s.put("prod/Kustomization", "resources: [../base]", "patches:", "- path: patches/orders.yaml")
	s.put("test/kustomization.yaml", "resources: [../base]")
	for path, dir := range map[string]string{"": "prod", "prod": "prod", "prod/patches/orders.yaml": "prod", "test": "test"} {
		s.want(1, "`kubectl kustomize "+filepath.Join(s.dir, dir)+` \| millrace apply -f -`, "", "apply --exact -f DIR/"+path)
	}
}

func TestExportLeavesOutMQTTStateAndCarriesDefaults(t *testing.T) {
	brokertest.Long(t)
	s := newSecured(t)
	s.serve("--set", "log.retention.hours=720")
	for _, name := range []string{"mqtt", "mqtt.retained", "mqtt.sessions"} {
		s.want(0, "", "", "topic create "+name+" @admin")
	}
	_, exported, warnings := run(t, "", "export", "topics", "--timeout", "1m", "--client-config", s.dir+"/admin.properties")
	if strings.Count(exported, "KafkaTopic") != 1 || !strings.Contains(warnings, "topic mqtt, the files do not set the default retention.ms=2592") {
		t.Errorf("%s%s", warnings, exported)
	}
	kafka := resourceFile("Kafka", "old", "kafka: {config: {log.retention.hours: 720}}")
	s.want(0, "^dry run", exported+kafka, "apply -f - --check @admin")
	s.want(0, "", "", "config set broker 1 log.retention.ms=1000 @admin")
	s.want(0, "warning: .*Kafka resource .* this cluster's 1000.*\nwarning: stdin:5: at the source of the export", exported+kafka,
		"apply -f - --check @admin")
	s.want(0, "", "", "topic delete mqtt @admin")
	s.want(1, "^stdin:5: at the source of the export.*\n.*nothing was changed", exported, "apply -f - @admin")
}
