package settings_test

import (
	"fmt"
	"strings"
	"testing"

	"millrace/cmd/settings"
)

func TestBrokersOfOneZooKeeperDoNotStartAlone(t *testing.T) {
	empty, used := imageDir(t), imageDir(t, "meta", "")
	f := func(want string, variables ...string) {
		t.Helper()
		variables = append(variables, "KAFKA_ZOOKEEPER_CONNECT=z:2181", "KAFKA_LOG_DIRS=DIR/")
		_, err := settings.Merge(settings.Flags{Container: true}, empty(variables...))
		if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%v: %v; want %q", variables, err, want)
		}
		if _, err := settings.Merge(settings.Flags{Container: true}, used(variables...)); err != nil {
			t.Errorf("%v with data: %v", variables, err)
		}
	}
	named := func(host string) string {
		return "KAFKA_ADVERTISED_LISTENERS=OUT://127.0.0.1:9092,IN://" + host + ":19092"
	}
	const oneReplica = "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1"
	f("kafka1:9645,kafka2:9645,kafka3:9645", "KAFKA_BROKER_ID=1", named("kafka1"))
	f("b-0:9645,b-1:9645,b-2:9645", "KAFKA_CFG_BROKER_ID=0", named("b-0"))
	f("the advertised name kafka4", named("kafka4"), oneReplica)
	f("broker.id=2", "KAFKA_BROKER_ID=2", oneReplica)
	f("default.replication.factor=2", "KAFKA_DEFAULT_REPLICATION_FACTOR=2")
	f("topic b with 3 replicas", "KAFKA_CREATE_TOPICS=a:1:1,b:1:3")
	f("remove KAFKA_ZOOKEEPER_CONNECT and the cluster secret", "MILLRACE_CLUSTER_SECRET=0123456789abcdef")

	f("")
	f("", "KAFKA_BROKER_ID=1", named("kafka"))
	f("", "KAFKA_BROKER_ID=1", named("kafka1"), oneReplica)
	f("", "KAFKA_BROKER_ID=1001", named("kafka1"))
	f("", "KAFKA_BROKER_ID=2", "KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=a:1,b:1")
}

func TestPeerPortOfAClientListenerIsNamed(t *testing.T) {
	f := func(want, advertised string) {
		t.Helper()
		_, err := settings.Merge(settings.Flags{KafkaEnv: true},
			[]string{"KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=k1:9093,k2:9093", "KAFKA_ADVERTISED_LISTENERS=" + advertised})
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v; want %q", advertised, err, want)
		}
	}
	f("port 9093 (listener OUT), so k2:9093 cannot be", "IN://k2:19093,OUT://localhost:9093")
	f("<nil>", "IN://k1:19092,OUT://localhost:9092")
}
