package bottlenecks

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	sasl "github.com/twmb/franz-go/pkg/sasl/scram"

	"millrace/access/scram"
	"millrace/perf/diagnosis"
	"millrace/test/brokertest"
	"millrace/test/lab"
)

func TestFullDisk(t *testing.T) {
	run(t, func(s stage) {
		disk := s.NewDisk()
		s.Need(disk != nil)
		s.Nodes[0].DataDir = disk.DataDir
		s.StartAll()
		s.createOn("orders", 1, nil, 1)
		others := s.startInnocents()
		s.produce(light)

		free := disk.Fill()
		f := s.named(diagnosis.Refused, `KAFKA_STORAGE_ERROR on node 1`)
		if !strings.Contains(f.Advice, "is full. Add space") {
			t.Errorf("the advice does not name the full disk: %s", f.Advice)
		}
		free()
		s.paste("millrace cluster status --wait 1m", "millrace topic elect --all")
		others.curedHarmlessly(f)
	})
}

func TestConnectionLimit(t *testing.T) {
	run(t, func(s stage) {
		s.start("--partitions 6")
		others := s.startInnocents()
		s.paste("millrace config set brokers max.connections=60")

		var leaked []*kgo.Client
		stop := s.repeat(20*time.Millisecond, func(ctx context.Context) {
			client := s.client("culprit")
			leaked = append(leaked, client)
			client.Ping(ctx)
		})
		f := s.named(diagnosis.ConnectionLimit, `"culprit"`)
		stop()
		for _, client := range leaked {
			client.Close()
		}
		others.curedHarmlessly(f)
	})
}

func TestStoppedNodeWithOnlyReplicas(t *testing.T) {
	run(t, func(s stage) {
		s.StartAll()
		s.createOn("orders", 2, nil, 3)
		others := s.startInnocents()
		s.produce(light)

		s.Nodes[2].Stop(t)
		f := s.named(diagnosis.Unavailable, "Offline partitions: 2")
		if !strings.Contains(f.Advice, "Node 3 is stopped: start") || !f.BlocksRestart {
			t.Errorf("want the stopped node, and no rolling restart: %+v", f)
		}
		s.Nodes[2].Restart(t)
		s.paste("millrace cluster status --wait 1m", "millrace topic elect --all")
		others.curedHarmlessly(f)
	})
}

func TestRecordsTooLarge(t *testing.T) {
	run(t, func(s stage) {
		s.start("--partitions 6 --config max.message.bytes=5000")
		others := s.startInnocents()
		s.produce(load{rate: 20, bytes: 10_000})
		f := s.named(diagnosis.Refused, `"shop" of user ANONYMOUS. The latest were for topic "orders"`)
		s.paste(fmt.Sprint("millrace config set topic orders max.message.bytes=", 1<<20))
		others.curedHarmlessly(f)
	})
}

func TestMissingTopic(t *testing.T) {
	run(t, func(s stage) {
		s.Set("auto.create.topics.enable", "false")
		s.StartAll()
		s.produce(load{rate: 20, bytes: 100}, kgo.UnknownTopicRetries(-1))
		f := s.named(diagnosis.Refused, `for topic "orders"`)
		s.paste("millrace topic create orders")
		s.cured(f)
	})
}

func TestWrongPassword(t *testing.T) {
	run(t, func(s stage) {
		var secured string
		for _, n := range s.Nodes {
			host, _, _ := net.SplitHostPort(n.Addr)
			secured = host + ":21094"
			n.Settings["listeners"] = "PLAINTEXT://" + n.Addr + ",SASL_PLAINTEXT://" + secured
		}
		s.Set("sasl.enabled.mechanisms", "SCRAM-SHA-256")
		s.start("--partitions 6")
		s.Nodes[0].Request(t, brokertest.SetPasswordRequest("anna", "right", scram.SHA256), 0)

		login := filepath.Join(t.TempDir(), "client.properties")
		s.Check(os.WriteFile(login, []byte("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\n"+
			"sasl.username=anna\nsasl.password=right\n"), 0o600))
		t.Setenv("MILLRACE_CLIENT_CONFIG", login)

		logIn := func(password string) (stop func()) {
			return s.repeat(100*time.Millisecond, func(ctx context.Context) {
				client := s.client("shop", kgo.SeedBrokers(secured), kgo.SASL(sasl.Auth{User: "anna", Pass: password}.AsSha256Mechanism()))
				defer client.Close()
				if client.Ping(ctx) == nil { // A produce would retry the login with a growing pause.
					client.ProduceSync(ctx, kgo.StringRecord("order"))
				}
			})
		}
		stop := logIn("wrong")
		f := s.named(diagnosis.Refused, "for user anna from "+lab.Host)
		stop()
		logIn("right")
		s.cured(f)
	})
}
