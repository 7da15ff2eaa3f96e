package settings_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"millrace/cmd/settings"
	"millrace/meta/config"
)

// imageDir creates a directory from pairs of file name and content. It returns a function that substitutes the directory for
// DIR in variables.
func imageDir(t *testing.T, files ...string) func(variables ...string) []string {
	dir := t.TempDir()
	for i := 0; i < len(files); i += 2 {
		if err := os.WriteFile(filepath.Join(dir, files[i]), []byte(files[i+1]), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return func(variables ...string) (environ []string) {
		for _, v := range variables {
			environ = append(environ, strings.ReplaceAll(v, "DIR/", dir+"/"))
		}
		return environ
	}
}

func TestKafkaVariablesBecomeSettings(t *testing.T) {
	in := imageDir(t, "password", "secret\r\n", "kafka.keystore.jks", "")
	f := func(name, want string, variables ...string) {
		t.Helper()
		merged, err := settings.Merge(settings.Flags{Container: true}, in(variables...))
		if got := merged[name].Value; err != nil || got != in(want)[0] {
			t.Errorf("%v: %s is %q, %v; want %q", variables, name, got, err, want)
		}
	}
	f("num.partitions", "3", "KAFKA_NUM_PARTITIONS= 3 ")
	f("num.partitions", "4", "KAFKA_NUM_PARTITIONS=3", "KAFKA_CFG_NUM_PARTITIONS=4")
	f("num.partitions", "3", "KAFKA_NUM_PARTITIONS=3", "KAFKA_CFG_NUM_PARTITIONS=")
	f("num.partitions", "5", "KAFKA_CFG_NUM_PARTITIONS=4", "MILLRACE_NUM_PARTITIONS=5")
	f("listener.name.a_b-c.ssl.client.auth", "none", "KAFKA_LISTENER_NAME_A__B___C_SSL_CLIENT_AUTH=none")
	f("listener.name.a.scram-sha-256.connections.max.reauth.ms", "9", "KAFKA_CFG_LISTENER_NAME_A_SCRAM_SHA_256_CONNECTIONS_MAX_REAUTH_MS=9")
	f("ssl.keystore.location", "/etc/kafka/secrets/a.jks", "KAFKA_SSL_KEYSTORE_FILENAME=a.jks")
	f("ssl.key.password", "secret", "KAFKA_SSL_KEY_CREDENTIALS=DIR/password", "KAFKA_SSL_KEY_PASSWORD=other")

	bitnami := []string{"KAFKA_CFG_NODE_ID=0", "KAFKA_CERTS_DIR=DIR/", "KAFKA_CERTIFICATE_PASSWORD_FILE=DIR/password"}
	f("ssl.keystore.location", "DIR/kafka.keystore.jks", bitnami...)
	f("ssl.keystore.password", "secret", bitnami...)
	f("ssl.client.auth", "required", bitnami...)
	f("ssl.client.auth", "none", append(bitnami, "KAFKA_TLS_CLIENT_AUTH=none")...)
	f("listener.name.outer.ssl.client.auth", "requested", "KAFKA_TLS_OUTER_CLIENT_AUTH=requested")

	f("listeners", "PLAINTEXT://0.0.0.0:9092")
	f("advertised.listeners", "PLAINTEXT://localhost:9092")
	f("advertised.listeners", "", "MILLRACE_LISTENERS=PLAINTEXT://:1")
	f("listeners", "A://0.0.0.0:1,B://0.0.0.0:2", "KAFKA_ADVERTISED_LISTENERS=A://a:1,B://[::1]:2")
	f("listeners", "PLAINTEXT://0.0.0.0:9092", "KAFKA_CFG_ADVERTISED_LISTENERS=PLAINTEXT://a:1")
	f("log.dirs", "", "KAFKA_LOG_DIR=/elsewhere")
	f("advertised.listeners", "PLAINTEXT://kafka:9092", "KAFKA_ADVERTISED_HOST_NAME=kafka")
	f("advertised.listeners", "PLAINTEXT://localhost:19092", "KAFKA_ADVERTISED_PORT=19092")

	f(config.BootstrapTopicsName, "a:1:1,b:2:1", "KAFKA_CREATE_TOPICS=a:1:1,b:2:1")
	f(config.BootstrapTopicsName, "a:1:1 b:2:1", "KAFKA_CREATE_TOPICS=a:1:1;b:2:1", "KAFKA_CREATE_TOPICS_SEPARATOR=;")
	f(config.BootstrapTopicsName, "n:1:1\nb:2:1", "KAFKA_CREATE_TOPICS=n:1:1\nb:2:1", `KAFKA_CREATE_TOPICS_SEPARATOR=$'\n'`)

	const token = "MILLRACE_ADMIN_TOKEN=0123456789abcdef"
	f("millrace.admin.listen", "0.0.0.0:9644", token)
	f("millrace.admin.listen", "", "MILLRACE_ADMIN_TOKEN=")
	f("millrace.admin.listen", "127.0.0.1:1", token, "MILLRACE_ADMIN_LISTEN=127.0.0.1:1")
	f("millrace.admin.listen", "", token, "KAFKA_LISTENERS=SASL_PLAINTEXT://:1")
}

func TestKafkaVariablesAreNotIgnoredInSilence(t *testing.T) {
	in := imageDir(t, "broken.conf", `KafkaServer { M required user_a="hunter2; };`)
	f := func(read bool, want string, variables ...string) {
		t.Helper()
		b, err := settings.Load(settings.Flags{KafkaEnv: read}, in(variables...))
		got := fmt.Sprint("refused: ", err)
		if err == nil {
			got = fmt.Sprint(b.Notices)
		}
		if !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("%v: %s; want %s", variables, got, want)
		}
	}
	noSettings := []string{"KAFKA_HEAP_OPTS=-Xmx1g", "KAFKA_OPTS=-Dx=y", "KAFKA_JMX_PORT=1",
		"KAFKA_LOG4J_ROOT_LOGLEVEL=WARN", "KAFKA_KRAFT_CLUSTER_ID=a",
		"KAFKA_PORT=tcp://192.0.2.1:9092", "KAFKA_SERVICE_HOST=192.0.2.1",
		"KAFKA_SSL_PORT_9093_TCP_PORT=9093", "KAFKA_INTER_BROKER_PASSWORD=hunter2"}
	f(true, "[]", noSettings...)
	f(false, "[]", append(noSettings, "KAFKA_BROKERS=a:1")...)
	f(false, "(environment KAFKA_CFG_NODE_ID, KAFKA_OPTS): ignored: these variables are read only with --kafka-env",
		"KAFKA_CFG_NODE_ID=1", "KAFKA_OPTS=-Djava.security.auth.login.config=a")
	f(true, "[]", "KAFKA_SECURITY_INTER_BROKER_PROTOCOL=SASL_SSL", "KAFKA_AUTHORIZER_CLASS_NAME=kafka.security.authorizer.AclAuthorizer")
	f(true, "did you mean num.partitions", "KAFKA_NUM_PARTITION=3")
	f(true, "ignored: there is no listener quorum",
		"KAFKA_CONTROLLER_LISTENER_NAMES=QUORUM", "KAFKA_LISTENER_NAME_QUORUM_SASL_ENABLED_MECHANISMS=PLAIN")
	f(true, "refused", "KAFKA_SSL_CLIENT_AUT=required")
	f(true, "refused", "KAFKA_AUTHORIZER_CLASS_NAME=com.example.Authorizer")
	f(true, "GSSAPI", "KAFKA_LISTENERS=SASL_PLAINTEXT://:1", "KAFKA_SASL_ENABLED_MECHANISMS=GSSAPI")
	f(true, "refused: JAAS file", "KAFKA_OPTS=-Djava.security.auth.login.config=DIR/broken.conf")
	f(true, "2 names and KAFKA_CLIENT_PASSWORDS 1", "KAFKA_CLIENT_USERS=a,b", "KAFKA_CLIENT_PASSWORDS=hunter2")
	f(true, "forbids a listener", "ALLOW_PLAINTEXT_LISTENER=no",
		"KAFKA_CFG_LISTENERS=A://:1", "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=A:PLAINTEXT")
	f(true, "[]", "ALLOW_PLAINTEXT_LISTENER=no", "KAFKA_CFG_LISTENERS=SASL_PLAINTEXT://:1")
	f(true, "each would run alone", "KAFKA_ZOOKEEPER_CONNECT=z:2181", "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=3")
	quorum := []string{"KAFKA_CONTROLLER_QUORUM_VOTERS=1@a:2,2@b:2", "KAFKA_LISTENERS=PLAINTEXT://:1,Q://:2",
		"KAFKA_CONTROLLER_LISTENER_NAMES=Q",
		"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT,Q:SASL_SSL"}
	f(true, "MILLRACE_CLUSTER_SECRET", quorum...)
	f(true, "[]", append(quorum, "MILLRACE_CLUSTER_SECRET=hunter2hunter2hunter2")...)
	f(true, "neither JKS nor PEM", "KAFKA_TLS_TYPE=P12")
}

func TestJAASUsersBelongToTheirListener(t *testing.T) {
	in := imageDir(t, "jaas.conf", "\ufeffKafkaServer { M required user_all=\"1\"; };\r\nb.KafkaServer { M required user_own=\"2\"; };\r\n"+
		"Client { M required user_zk=\"3\"; };")
	b, err := settings.Load(settings.Flags{KafkaEnv: true}, in("KAFKA_OPTS=-Xmx1g -Djava.security.auth.login.config=DIR/jaas.conf",
		"KAFKA_LISTENERS=A://:1,B://:2,C://:3", "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=A:SASL_PLAINTEXT,B:SASL_PLAINTEXT,C:SASL_PLAINTEXT",
		"KAFKA_SASL_ENABLED_MECHANISMS=PLAIN", `KAFKA_LISTENER_NAME_C_PLAIN_SASL_JAAS_CONFIG=M required user_inline="4";`))
	if err != nil {
		t.Fatal(err)
	}
	for listener, want := range map[string][2]string{"A": {"all", "1"}, "B": {"own", "2"}, "C": {"inline", "4"}} {
		if got := b.Access.Logins[listener].Passwords; len(got) != 1 || got[want[0]] != config.Secret(want[1]) {
			t.Errorf("listener %s has %v, want %v", listener, got, want)
		}
	}
}

func TestListenMovesTheSoleListener(t *testing.T) {
	f := func(flags settings.Flags, listeners, advertised, want string) {
		t.Helper()
		merged, err := settings.Merge(flags, []string{"MILLRACE_LISTENERS=" + listeners, "MILLRACE_ADVERTISED_LISTENERS=" + advertised})
		if got := merged["listeners"].Value + " " + merged["advertised.listeners"].Value; err != nil || got != want {
			t.Errorf("%+v: %s, %v; want %s", flags, got, err, want)
		}
	}
	f(settings.Flags{Listen: "h:2"}, "SASL_SSL://:1", "SASL_SSL://a:1", "SASL_SSL://h:2 SASL_SSL://a:2")
	f(settings.Flags{Listen: "h:2"}, "sasl_ssl://:1,PEER://:7", "SASL_SSL://a:443", "SASL_SSL://h:2 SASL_SSL://a:443")
	f(settings.Flags{Listen: "h:2", Advertise: "b:3"}, "SSL://:1", "SSL://a:1", "SSL://h:2 SSL://b:3")
	f(settings.Flags{Advertise: "b:3"}, "SSL://:1", "", "SSL://:1 SSL://b:3")
	f(settings.Flags{Listen: "PLAINTEXT://h:2", Advertise: "b:3"}, "SSL://:1", "SSL://a:1", "PLAINTEXT://h:2 PLAINTEXT://b:3")
	f(settings.Flags{Listen: "SSL://:1,h:2"}, "SSL://:1", "SSL://a:1", "SSL://:1,PLAINTEXT://h:2 SSL://a:1")
	f(settings.Flags{Listen: "h:2"}, "PLAINTEXT://:1", "PLAINTEXT://a:1", "PLAINTEXT://h:2 PLAINTEXT://a:1")
}

func TestListenWithANameWarnsOfTheAdvertisedPort(t *testing.T) {
	b, err := settings.Load(settings.Flags{Listen: "SASL_PLAINTEXT://h:2"},
		[]string{"MILLRACE_LISTENERS=SASL_PLAINTEXT://:1", "MILLRACE_ADVERTISED_LISTENERS=SASL_PLAINTEXT://a:1"})
	if err != nil || b.Listeners[0].AdvertisedPort != 1 || !strings.Contains(fmt.Sprint(b.Notices), "still told port 1: add --advertise") {
		t.Errorf("%v, %v", b, err)
	}
}

func TestListenDoesNotOpenSeveralSecuredListeners(t *testing.T) {
	_, err := settings.Merge(settings.Flags{Listen: "h:3"}, []string{"MILLRACE_LISTENERS=SSL://:1,SASL_PLAINTEXT://:2"})
	if !strings.Contains(fmt.Sprint(err), "as in --listen SSL://h:3") {
		t.Error(err)
	}
}
