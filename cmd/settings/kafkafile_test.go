package settings

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"millrace/meta/config"
)

// loadLines loads a file whose lines are given separated by blanks.
func loadLines(t *testing.T, lines string, environ ...string) (*config.Broker, error) {
	t.Helper()
	return Load(Flags{ConfigFile: write(t, strings.ReplaceAll(lines, " ", "\n"))}, environ)
}

func TestValuesThatKafkaStartsWith(t *testing.T) {
	f := func(lines, inForce, notice string) {
		t.Helper()
		b, err := loadLines(t, lines, "ZONE=z1")
		if err != nil {
			t.Errorf("%s: %v", lines, err)
			return
		}
		name, value, _ := strings.Cut(inForce, "=")
		for _, row := range b.Rows(nil) {
			if row.Name == name && row.Value != value {
				t.Errorf("%s: %s is %q, want %q", lines, name, row.Value, value)
			}
		}
		if got := fmt.Sprint(b.Notices); !strings.Contains(got, notice) || notice == "" && len(b.Notices) > 0 {
			t.Errorf("%s: notices %s, want %q", lines, got, notice)
		}
		if _, waiting, err := b.Reread(b); err != nil || len(waiting) > 0 {
			t.Errorf("%s: reloaded: %v, %v", lines, waiting, err)
		}
	}
	const queue = "queued.max.request.bytes="
	f(queue+"-1", queue+"268435456", "always bounded")
	f("socket.request.max.bytes=500000000", queue+"625000000", "")
	f("socket.request.max.bytes=2000 "+queue+"4000", queue+"67108864", "counts as")
	f("broker.id=-1 node.id=4", "broker.id=", "")
	f("max.connections=0", "max.connections=0", "no client")
	f("max.connections.per.ip.overrides=localhost:5,::2:6", "", "")
	f("log.retention.bytes=-5", "log.retention.bytes=-5", "")
	f("log.retention.hours=-2", "log.retention.hours=-1", "counts as -1")
	f("log.cleaner.backoff.ms=0", "log.cleaner.backoff.ms=1", "nearest")
	f("quota.window.num=500", "quota.window.num=100", "nearest")
	f("group.consumer.migration.policy=UPGRADE", "group.consumer.migration.policy=upgrade", "")
	f("group.consumer.assignors=org.apache.kafka.coordinator.group.assignor.RangeAssignor", "group.consumer.assignors=range", "")
	f("metric.reporters=a.B group.coordinator.rebalance.protocols=classic,consumer", "", "")
	f("zookeeper.connect=z:2181", "", "no ZooKeeper is needed")
	f("vendor.feature=1", "", "line 1): ignored: unknown setting")
	f("num.partition=3", "num.partitions=1", "did you mean num.partitions?")
	f("port=9094", "", "listeners")
	f("listener.name.controller.max.connection.creation.rate=5", "", "no listener controller")
	f("advertised.listeners=PLAINTEXT://a:9092", "", "defaults to loopback")
	f("num.partitions=2 ==== num.partitions=3", "num.partitions=3", "replaces")
	f("broker.rack=Z\xfcrich", "broker.rack=Zürich", "")
	f("controller.quorum.voters=1@a,2@b,3@c,4@d,5@e", "millrace.meta.voters=5", "")
	f("process.roles=broker,controller controller.quorum.voters=1@a,2@b broker.heartbeat.interval.ms=2000",
		"broker.session.timeout.ms=9000", "")
	file := write(t, "k=z2")
	f(provider+"EnvVarConfigProvider broker.rack=${p:ZONE}-${q:x}", "broker.rack=z1-${q:x}", "")
	f(provider+"FileConfigProvider broker.rack=${p:"+file+":k}", "broker.rack=z2", "")
	f(provider+"DirectoryConfigProvider broker.rack=${p:"+filepath.Dir(file)+":"+filepath.Base(file)+"}", "broker.rack=k=z2", "")
}

const provider = "config.providers=p config.providers.p.class=org.apache.kafka.common.config.provider."

func TestMissingProtectionStopsTheStart(t *testing.T) {
	for lines, want := range map[string]string{
		"authorizer.class.name=a.B":                            "authorizer.class.name",
		"authoriser.class.name=a.B":                            "did you mean authorizer.class.name",
		"ssl.client.auht=required":                             "did you mean ssl.client.auth",
		"listener.name.typo.ssl.client.auth=required":          "listener.name.typo",
		"create.topic.policy.class.name=a.B":                   "cannot be loaded",
		provider + "Vault broker.rack=${p:a:b}":                "cannot be loaded",
		provider + "EnvVarConfigProvider broker.rack=${p:NIL}": "not set",
	} {
		if _, err := loadLines(t, lines); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %q", lines, err, want)
		}
	}
}

func TestControllerListenerServesNoClients(t *testing.T) {
	f := func(lines, wantPeer string) {
		t.Helper()
		b, err := loadLines(t, "process.roles=broker,controller node.id=1 listeners=PLAINTEXT://:9092,C://:9093 "+
			"controller.listener.names=C,D listener.security.protocol.map=PLAINTEXT:PLAINTEXT,C:PLAINTEXT "+lines)
		if err != nil {
			t.Fatalf("%s: %v", lines, err)
		}
		peer := ""
		if l := b.Cluster.Listener; l != nil {
			peer = fmt.Sprint(l.Host, ":", l.Port)
		}
		clients := b.OnHost(func() string { return "machine" }).Listeners
		if peer != wantPeer || b.Cluster.Enabled != (peer != "") || len(clients) != 1 || clients[0].AdvertisedHost != "machine" {
			t.Errorf("%s: peers at %q, clients at %v", lines, peer, clients)
		}
	}
	f("advertised.listeners=PLAINTEXT://:9092,C://a:9093", "")
	f("controller.quorum.bootstrap.servers=localhost:9093", "localhost:9093")
	f("controller.quorum.voters=1@a:9093", "")
	f("controller.quorum.voters=2@a:9093", ":9093")
	f("controller.quorum.voters=1@a:9093 millrace.cluster.secret.file=s", ":9093")
	f("controller.quorum.bootstrap.servers=a:9093 advertised.listeners=C://a:9093", "")
	f("controller.quorum.bootstrap.servers=a:9093 advertised.listeners=C://b:9093", ":9093")
	f("controller.quorum.voters=1@a:9093,2@b:9093 listeners=PLAINTEXT://:9092,D://:9094,C://:9093", ":9093")
}

func TestVariablesThatAreNoSettings(t *testing.T) {
	f := func(pair string, notices int) {
		t.Helper()
		if b, err := Load(Flags{}, []string{pair}); err != nil {
			t.Errorf("%s: %v", pair, err)
		} else if len(b.Notices) != notices {
			t.Errorf("%s: notices %v", pair, b.Notices)
		}
	}
	for _, service := range []string{"MILLRACE_", "MILLRACE_ADMIN_", "MILLRACE_0_TLS_"} {
		for _, rest := range strings.Fields("SERVICE_HOST=h SERVICE_PORT=1 SERVICE_PORT_TCP_KAFKA=1 PORT=tcp://h:1 " +
			"PORT_1_TCP=tcp://h:1 PORT_1_TCP_PROTO=tcp PORT_1_UDP_PORT=1 PORT_1_SCTP_ADDR=h") {
			f(service+rest, 0)
		}
	}
	for _, rest := range strings.Fields("VERSION=1 HOME=/opt NUM_PARTITION=1 PORT=9092 DATA_DIR=/d") {
		f("MILLRACE_"+rest, 1)
	}
}
