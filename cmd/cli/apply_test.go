package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"millrace/cmd/cli/base"
)

// guideBlock returns the code block of a language in docs/apply.md.
func guideBlock(t *testing.T, language string) string {
	page, err := os.ReadFile("../../docs/apply.md")
	if err != nil {
		t.Fatal(err)
	}
	return regexp.MustCompile("(?s)```" + language + "\n(.*?)```").FindStringSubmatch(string(page))[1]
}

// mount lays out a file as Kubernetes mounts a key of a ConfigMap or a Secret.
func (s *secured) mount(dir, name, text string) {
	if err := os.MkdirAll(filepath.Join(s.dir, dir, "..2026_01_01"), 0o700); err != nil {
		s.Fatal(err)
	}
	s.write(dir+"/..2026_01_01/"+name, text)
	for link, target := range map[string]string{"..data": "..2026_01_01", name: "..data/" + name} {
		if err := os.Symlink(target, filepath.Join(s.dir, dir, link)); err != nil && !os.IsExist(err) {
			s.Fatal(err)
		}
	}
}

func TestApplyAndExport(t *testing.T) {
	s := newSecured(t)
	s.serve()
	const apply = "apply -f DIR/kafka --secrets DIR/secrets @admin"
	shop := guideBlock(t, "yaml")
	orders, anna, _ := strings.Cut(shop, "---\n")
	s.mount("kafka", "shop.yaml", "\ufeff"+strings.ReplaceAll(shop, "\n", "\r\n"))
	s.want(1, `shop.yaml:15: user anna needs a password: set MILLRACE_SECRET_ANNA_PASSWORD`, "", "apply -f DIR/kafka @admin")
	s.mount("secrets/anna", "password", "hunter2-first\n")
	s.want(0, "2 to create", "", apply+" --dry-run")
	s.want(3, "2 to create", "", apply+" --check")
	s.want(0, "^"+regexp.QuoteMeta(strings.ReplaceAll(guideBlock(t, "text"), "(kafka/", "("+s.dir+"/kafka/"))+"$", "", apply)
	s.want(0, "^0 created, 0 changed, 0 deleted, 2 unchanged\n$", "", apply)

	s.mount("secrets/anna", "password", "hunter2-zwölf")
	s.write("anna.properties", s.read("client.properties"), "sasl.username=anna", "sasl.password=hunter2-zwölf")
	s.want(3, "~ password\n", "", apply+" --check")
	s.want(0, "~ password\n", "", apply)
	s.want(0, "", "a\n", "produce orders @anna")

	_, exported, _ := run(t, "", "export", "--client-config", s.dir+"/admin.properties")
	s.printed += exported
	s.want(0, "0 to delete, 3 unchanged", exported, "apply -f - --check @admin")

	s.mount("kafka", "shop.yaml", strings.Replace(shop, "partitions: 12", "partitions: 6", 1))
	s.want(1, "shop.yaml:6: topic orders has 12 partitions.*\n.*nothing was changed", "", apply)
	s.want(3, "! partitions: 12", "", apply+" --check")
	s.mount("kafka", "shop.yaml", strings.Replace(shop, "retention.ms", "retension.ms", 1))
	s.want(1, "shop.yaml:8: topic orders: INVALID_CONFIG", "", apply)

	s.want(0, "", "", "topic create by-hand @admin")
	s.want(0, "", "", "acl allow --user anna --operation read --topic by-hand @admin")
	s.mount("kafka", "shop.yaml", strings.Replace(anna, "[Read, Write]", "[Read]", 1))
	s.want(0, "! acl allow Write.*--prune(?s:.*)! topic orders.*\n.*0 deleted", "", apply)
	s.want(0, `! acl allow Read on topic "by-hand".*\n.*- acl allow Write.*\n- topic orders\n`, "", apply+" --prune")
	s.want(1, "no such topic", "", "topic describe orders @admin")
	s.mount("kafka", "shop.yaml", orders)
	s.want(0, `\+ topic orders(?s:.*)- user anna`, "", apply+" --prune")
	s.want(1, "check the credentials", "", "topic list @anna")
	s.want(0, `HOST\nUser:anna +ALLOW +READ +TOPIC +by-hand +\*\n$`, "", "acl list @admin")
	s.want(0, `VALUE\n$`, "", "quota list @admin")
	s.want(0, "by-hand", "", "topic describe by-hand @admin")
	s.want(0, "1 unchanged", "", apply+" --check")
	if strings.Contains(s.printed, "hunter2") {
		t.Errorf("a password was printed:\n%s", s.printed)
	}
}

func TestApplyChangesThePasswordOfItsLogin(t *testing.T) {
	s := newSecured(t)
	s.serve()
	s.want(0, "", "earlier", "user create job @admin")
	s.want(0, "", "", "acl allow --user job --cluster --topic * --operation all @admin")
	s.write("job.properties", s.read("client.properties"), "sasl.username=job", "sasl.password=earlier")
	var out bytes.Buffer
	a := &base.App{Args: []string{"apply", "-f", "-", "--owner", "o", "--timeout", "1m", "--client-config", s.dir + "/job.properties"},
		In: strings.NewReader(strings.Replace(guideBlock(t, "yaml"), "name: anna", "name: job", 1)), Out: &out, Err: &out,
		Environ: []string{"MILLRACE_SECRET_JOB_PASSWORD=hunter2"}, Context: t.Context()}
	if code := Run(a); code != 0 {
		t.Fatalf("code %d: %s", code, &out)
	}
	s.write("new.properties", s.read("client.properties"), "sasl.username=job", "sasl.password=hunter2")
	s.want(0, "_millrace_apply(?s:.*)orders", "", "topic list --internal @new")
}

func TestApplyTakesFilesForKafka3(t *testing.T) {
	s := newSecured(t)
	s.serve()
	orders, _, _ := strings.Cut(guideBlock(t, "yaml"), "---\n")
	orders += "    message.format.version: 2.8-IV1\n    message.downconversion.enable: true\n"
	s.want(1, "stdin:11: topic orders: INVALID_CONFIG", orders+"    segment.ms: soon\n", "apply -f - @admin")
	s.want(0, "1 created", orders, "apply -f - @admin")
	s.want(0, "", orders, "apply -f - --check @admin")
	s.want(0, "2.8-IV1", "", "config describe topic orders message.format.version @admin")
}

// These faults need no broker.
func TestApplyRefusesBeforeItConnects(t *testing.T) {
	s := &secured{T: t, dir: t.TempDir()}
	s.want(2, "name the files", "", "apply")
	s.want(2, "--prune needs --owner", "", "apply -f - --prune")
	s.want(2, "must consist of", "", "apply -f DIR --owner /a")
	s.want(1, "found no KafkaTopic or KafkaUser", "", "apply -f DIR --prune")
	s.mount("kafka", "shop.yaml", guideBlock(t, "yaml"))
	s.mount("secrets/anna", "password", "hunter2\nmore")
	s.want(1, "shop.yaml:15: .*must hold one line", "", "apply -f DIR -f DIR/kafka --secrets DIR/secrets")
	if err := os.RemoveAll(s.dir + "/kafka/..2026_01_01"); err != nil {
		t.Fatal(err)
	}
	s.want(1, "shop.yaml: no such file", "", "apply -f DIR")
}

func TestApplyWarnsOfUsersWhoCannotLogIn(t *testing.T) {
	const user = "apiVersion: kafka.strimzi.io/v1\nkind: KafkaUser\nmetadata: {name: anna}\n" +
		"spec: {authentication: {type: tls}, quotas: {requestPercentage: 1}}"
	s := newSecured(t)
	s.serve()
	s.want(0, "warning: .*CN=anna.* no Kafka listener takes client certificates", user, "apply -f - --owner a @admin")
	s.want(0, "^0 created", user, "apply -f - --owner a @admin")

	s = &secured{T: t, dir: t.TempDir(), host: ownHost(t)}
	s.want(0, "", "", "secure --dir DIR --port 21292 --host "+s.host)
	listeners := "SASL_SSL://" + s.host + ":21292,MUTUAL://" + s.host + ":21293"
	serve(t, s.dir+"/data", "--config", s.dir+"/broker.properties", "--listen", listeners, "--advertise", listeners,
		"--set", "listener.security.protocol.map=SASL_SSL:SASL_SSL,MUTUAL:SSL", "--set", "listener.name.mutual.ssl.client.auth=required",
		"--set", "ssl.truststore.type=PEM", "--set", "ssl.truststore.location="+s.dir+"/ca.pem")
	s.want(0, `^\+ user`, user, "apply -f - --owner a @admin")
	if strings.Contains(s.printed, "warning") {
		t.Error(s.printed)
	}
}

// Two topics claim one MQTT filter, which the broker finds only once the first exists.
func TestApplyListsAndClaimsTheRestOfAFailedBatch(t *testing.T) {
	s := newSecured(t)
	s.serve()
	const apply = "apply -f - --owner o --exact --prune @admin"
	files := func(spec string, names ...string) (text string) {
		for _, name := range names {
			text += resourceFile("KafkaTopic", name, spec)
		}
		return text
	}

	rivals := files("config: {mqtt.topics: x/y}", "a", "b")
	s.want(1, `(?s)\+ topic a .*\+ topic c .*\+ topic d .*topic b: .*apply can be repeated`, rivals+files("", "c", "d"), apply)
	s.want(0, "- topic c\n- topic d\n0 created, 1 changed, 2 deleted", files("", "a"), apply)
	s.want(0, "2 created", files("", "a", "e", "f"), apply)

	changed := files("partitions: 2", "a") + files("partitions: 3, config: {retention.ms: 70000}", "e")
	s.want(1, "^stdin:15: topic f: INVALID_CONFIG.*\n.*1 fault", changed+files("config: {segment.ms: soon}", "f"), apply)
	changed += files("config: {retention.ms: 80000}", "f")
	s.want(0, "3 changed", changed, apply)
	s.want(0, "3 unchanged", changed, apply+" --check")
	s.want(0, "2 changed", files("", "a", "e", "f"), apply)
	s.want(0, "3 unchanged", files("", "a", "e", "f"), apply+" --check")
}
