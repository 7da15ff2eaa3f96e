package mirror

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

const (
	// agedRecords are two days old. The source keeps them for its default of a week, and shortDefault would not.
	agedRecords  = 1000
	week         = "604800000"
	shortDefault = "log.retention.hours=1"
)

func (s *side) produceAged(name string) {
	s.t.Helper()
	var records []*kgo.Record
	for _, value := range numbered("v", agedRecords) {
		records = append(records, &kgo.Record{Topic: name, Value: []byte(value), Timestamp: time.Now().Add(-48 * time.Hour)})
	}
	must(s.t, s.client.ProduceSync(s.ctx(), records...).FirstErr())
}

// own returns the configs that tools take for a topic's own, as sorted NAME=VALUE.
func (s *side) own(name string) (configs []string) {
	s.t.Helper()
	described, err := s.admin.DescribeTopicConfigs(s.ctx(), name)
	must(s.t, err)
	for _, c := range described[0].Configs {
		if c.Source == kmsg.ConfigSourceDynamicTopicConfig {
			configs = append(configs, c.Key+"="+c.MaybeValue())
		}
	}
	slices.Sort(configs)
	return configs
}

// declare replaces all configs of a topic, as Terraform's Kafka provider does.
func (s *side) declare(name string, configs ...string) error {
	var all []kadm.AlterConfig
	for key, value := range pairs(configs...) {
		all = append(all, kadm.AlterConfig{Name: key, Value: &value})
	}
	return outcome(s.admin.AlterTopicConfigsState(s.ctx(), all, name))
}

// deleteConfig removes one config of a topic, as Strimzi's topic operator does.
func (s *side) deleteConfig(name, key string) error {
	return outcome(s.admin.AlterTopicConfigs(s.ctx(), []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: key}}, name))
}

// cli runs a command against the cluster, and checks that it succeeds with an output that matches pattern.
func (s *side) cli(pattern string, args ...string) {
	s.t.Helper()
	out, err := millrace(s.t, append(args, "--broker", s.addrs[0])...).CombinedOutput()
	if err != nil || !regexp.MustCompile("(?s)"+pattern).Match(out) {
		s.t.Fatalf("%v: want %q, got %v:\n%s", args, pattern, err, out)
	}
}

func TestX39UnchangedDeclarationsShowNoDriftAndDeleteNothing(t *testing.T) {
	parallel(t)
	p := newPair(newSource(t, 1), 1, eagerDeletes, shortDefault)
	name := p.topic("t", 1, smallSegment)
	p.src.produceAged(name)
	p.start()
	p.caughtUp(name)
	must(t, p.dst.declare(name, smallSegment))
	wantError(t, "a config above an inherited one", p.dst.setConfig(name, "retention.ms", "1"), kerr.PolicyViolation, "retention.ms of")
	wantError(t, "an inherited value", p.dst.deleteConfig(name, "millrace.inherited.retention.ms"), kerr.PolicyViolation, "promote")
	p.want(0, "verified", "status", "--verify")
	p.want(0, "the mirror has ended", "promote", "--all")
	p.dst.killAll()
	p.dst.revive()

	must(t, equal(p.dst.own(name), p.src.own(name)))
	must(t, p.dst.declare(name, smallSegment, "retention.ms=-1"), equal(p.dst.config(name, "retention.ms"), -1))
	must(t, p.dst.declare(name, smallSegment), p.dst.deleteConfig(name, "retention.ms"))
	p.dst.awaitRetention()
	must(t, equal(len(p.dst.read(name, 0, false)), agedRecords), equal(p.dst.config(name, "compression.type"), "producer"))

	p.want(0, "millrace.inherited.retention.ms outranks the brokers' settings for "+name, "status", "--check")
	p.dst.cli("millrace.inherited.retention.ms="+week, "topic", "describe", name)
	p.dst.cli("altered", "topic", "alter", name, "--delete-config", "millrace.inherited.retention.ms")
	await(t, "the default here applies", func() error { return equal(len(p.dst.read(name, 0, false)), 0) })
}

func TestX40DefaultsThatAreEqualFollowTheBrokers(t *testing.T) {
	parallel(t)
	p := newPair(newSource(t, 1), 1, shortDefault)
	name, local := p.topic("t", 1, "retention.ms=-1"), p.prefix+"local"
	p.start()
	p.want(0, "the mirror has ended", "promote", "--all")
	p.dst.create(local, 1)
	_, err := p.dst.admin.AlterBrokerConfigs(p.dst.ctx(), []kadm.AlterConfig{{Name: "message.max.bytes", Value: new("5000000")}})
	must(t, err, p.dst.declare(name))

	described, err := p.dst.admin.DescribeTopicConfigs(p.dst.ctx(), name, local)
	must(t, err)
	var got []string
	for _, topic := range described {
		for _, c := range topic.Configs {
			if c.Key == "max.message.bytes" || c.Key == "retention.ms" {
				got = append(got, c.MaybeValue())
			}
		}
	}
	must(t, equal(got, []string{"5000000", week, "5000000", "3600000"}))
}

func TestX40DefaultOfOneNodeDiffers(t *testing.T) {
	ownSource(t)
	clustered(t)
	c := bt.NewCluster(t, 2, "millrace.admin.write=true", "broker.session.timeout.ms=30000")
	c.Node(1).Settings["log.retention.hours"], c.Node(2).Settings["log.cleaner.delete.retention.ms"] = "1", "1"
	c.Start(t)
	p := &pair{t: t, src: newSource(t, 1), dst: sideOf(t, c)}
	name := p.topic("t", 1)
	p.start()
	p.want(0, `the replication factor is not the source's for t \(2 here, 1 there\)`, "promote", "--all")
	p.dst.cli(`replicas\n  \S+delete.retention.ms=86400000\n  \S+inherited.retention.ms=`+week+`\n[^=]*$`,
		"topic", "describe", name)
}

func TestX42TopicsThatAnOlderReleaseHasMirrored(t *testing.T) {
	released := os.Getenv("MILLRACE_TEST_RELEASED")
	if released == "" {
		t.Skip("MILLRACE_TEST_RELEASED does not name release 0.4.0: make test-mirror")
	}
	parallel(t)
	c := bt.NewCluster(t, 1, "millrace.admin.write=true", eagerDeletes, shortDefault)
	run := func(binary string) *side {
		c.Node(1).End()
		c.Node(1).Binary = binary
		c.Start(t)
		return sideOf(t, c)
	}
	p := &pair{t: t, src: newSource(t, 1), dst: run(released), prefix: bt.FreshName("m") + "-"}
	names := []string{p.topic("before", 1), p.topic("after", 1)}
	for _, name := range names {
		p.src.produceAged(name)
	}
	p.start()
	p.caughtUp(names...)
	p.want(0, "promoted", "promote", names[0])

	p.dst = run("")
	await(t, "the mirror topic inherits", func() error { return equal(p.dst.own(names[1]), "[]") })
	p.want(0, "promoted", "promote", names[1])
	p.want(0, fmt.Sprintf("defaults are topic configs of %s, which", names[0]), "status")
	for _, name := range names {
		must(t, p.dst.declare(name), equal(p.dst.own(name), "[]"), equal(p.dst.config(name, "compression.type"), "producer"))
	}
	p.dst.awaitRetention()
	for _, name := range names {
		must(t, equal(len(p.dst.read(name, 0, false)), agedRecords))
	}
}
