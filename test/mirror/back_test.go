package mirror

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench/peer"
	"millrace/mqtt/packet"
)

// makerProperties returns the guide's file for MirrorMaker 2, adapted to a pair whose source is the Kafka to go back to.
func (p *pair) makerProperties() string {
	guide, err := os.ReadFile("../../docs/back-to-kafka.md")
	must(p.t, err)
	text := string(regexp.MustCompile("(?s)```properties\n(.*?)```").FindSubmatch(guide)[1])
	// Only topics on which a user has set one of millrace's configs may need the guide's exclusion of those.
	text = strings.NewReplacer("millrace1:9092", p.dst.addrs[0], "kafka1:9092", p.src.addrs[0], "=millrace.*,", "=").Replace(text)
	for _, of := range strings.Fields("checkpoints.topic heartbeats.topic offset-syncs.topic offset.storage status.storage config.storage") {
		text += fmt.Sprintf("%s.replication.factor=%d\n", of, len(p.src.addrs))
	}
	return text + fmt.Sprintf("replication.factor=%d\nkafka.plugin.discovery=service_load\n", len(p.src.addrs))
}

// startMaker runs MirrorMaker 2 until the test ends.
func (p *pair) startMaker(maker *peer.JavaTools) {
	dir := p.t.TempDir()
	file := filepath.Join(dir, "back.properties")
	log, err := os.Create(filepath.Join(dir, "log"))
	must(p.t, err, os.WriteFile(file, []byte(p.makerProperties()), 0o644))
	cmd := exec.CommandContext(p.t.Context(), maker.Java, "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", maker.ClassPath,
		"org.apache.kafka.connect.mirror.MirrorMaker", file, "--clusters", "kafka")
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = log, log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(p.t, cmd.Start(), log.Close())
	p.t.Cleanup(func() {
		_ = cmd.Wait() // the test's context has killed it
		if said, _ := os.ReadFile(log.Name()); p.t.Failed() {
			p.t.Logf("the end of MirrorMaker's log:\n%s", said[max(len(said)-4000, 0):])
		}
	})
}

func TestX44WayBackToKafka(t *testing.T) {
	if kafka == nil {
		t.Skip("runs in make test-mirror")
	}
	parallel(t)
	maker, err := peer.MirrorMaker(t.Context(), func(text string) { t.Log(text) })
	must(t, err)
	p := newPair(newSource(t, 1), 1, shortDefault, mqttListener)
	name, claiming, group := p.topic("t", 1, smallSegment, "min.insync.replicas=1"), p.prefix+"sensors", p.prefix+"g"
	declared := p.src.own(name)
	p.src.produceAged(name)
	p.start()
	p.want(0, "the mirror has ended", "promote", "--all")

	// Life on millrace. The aborted record makes the offsets on Kafka differ.
	must(t, p.dst.begin(name, "aborted").EndTransaction(p.dst.ctx(), kgo.TryAbort))
	p.dst.produce(name, 0, numbered("new", 10)...)
	p.dst.commit(group, name, 0, p.dst.ends(name)[0])
	p.dst.create(claiming, 1, "mqtt.topics=sensors/#", smallSegment)
	p.dst.device("", newSession).Publish(packet.Publish{Name: []byte("sensors/1"), QoS: 1, ID: 1, Payload: []byte("warm"), Retain: true})

	// These records fit their limit only while they are compressed.
	limited := p.prefix + "logs"
	p.dst.create(limited, 1, smallLimit, smallSegment)
	p.dst.produceLogLines(limited)

	_, err = p.src.admin.DeleteTopic(p.src.ctx(), name)
	must(t, err)
	p.startMaker(maker)
	for _, topic := range []string{name, claiming, limited} {
		await(t, topic+" is back", func() error {
			return sameLines(valuesOf(p.src.read(topic, 0, false)), valuesOf(p.dst.read(topic, 0, true)))
		})
	}
	must(t, equal(p.src.ends(name)[0], agedRecords+10), equal(p.src.own(name), declared), equal(p.src.own(claiming), []string{smallSegment}))
	must(t, equal(len(p.src.read(limited, 0, false)), logLines), equal(p.src.own(limited), []string{smallSegment}))
	await(t, "the group is back", func() error { return equal(strings.Fields(p.src.committed(group, name, 0))[0], agedRecords+10) })
	listed, err := p.src.admin.ListTopics(p.src.ctx())
	must(t, err, equal(slices.DeleteFunc(listed.Names(), func(name string) bool { return !strings.HasPrefix(name, "mqtt") }), "[mqtt]"))
}
