package mirror

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

func TestX01EachCodecUnderLoad(t *testing.T) {
	parallel(t)
	for _, stored := range []string{"uncompressed", "producer"} {
		p := newPair(newSource(t, 1), 1, "compression.type="+stored)
		var all []string
		var stops []func()
		for i, codec := range []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(),
			kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()} {
			configs := []string{"compression.type=" + []string{"producer", "gzip", "snappy", "lz4", "zstd"}[i]}
			names := []string{p.topic(fmt.Sprint(i, "a"), 2, configs...), p.topic(fmt.Sprint(i, "b"), 2)}
			all, stops = append(all, names...), append(stops, p.src.load(names, 2, kgo.ProducerBatchCompression(codec)))
		}
		p.start()
		await(t, "records arrive", func() error { return equal(slices.Min(p.dst.ends(all[9])) > 30, true) })
		p.want(0, "verified: [1-9][0-9]+ records in 10 topics", "status", "--verify")
		for _, stop := range stops {
			stop()
		}
		p.same(all...)
		theirs, _, _ := p.src.partition(all[0], 0)
		ours, _, _ := p.dst.partition(all[0], 0)
		bt.Want(t, "the topic id", ours.ID, theirs.ID)
		p.eventually(0, `no lag.*following +2 +\d+ +0 +100%`, "status", "--check")
	}
}

func TestX02LogStart(t *testing.T) {
	parallel(t)
	p, inside := single(t, 1)
	empty := p.topic("empty", 1, "retention.ms=-1")
	p.src.produce(inside, 0, numbered("v", 10)...)
	p.src.produce(empty, 0, numbered("v", 5000)...)
	must(t, p.src.deleteRecords(inside, 7), p.src.deleteRecords(empty, 5000))
	p.start()
	p.same(inside, empty)
	must(t, equal(valuesOf(p.dst.read(inside, 0, false)), "[v7 v8 v9]"), p.src.deleteRecords(inside, 9))
	p.dst.kill(0)
	p.dst.revive()
	p.src.produce(empty, 0, "next")
	p.same(inside, empty)
	p.want(0, "verified: 2 records", "status", "--verify", "--check")
}

func TestX02NoRetentionUntilPromotion(t *testing.T) {
	ownSource(t)
	p := newPair(newMillrace(t, 1, "log.retention.check.interval.ms=86400000"), 1, "log.retention.check.interval.ms=20")
	name := p.topic("t", 1, "retention.ms=1")
	p.src.produce(name, 0, "old")
	p.start()
	p.want(0, "would promote", "promote", name, "--dry-run") // takes a hundred checks
	p.same(name)
	p.want(0, "promoted", "promote", name)
	await(t, "retention applies", func() error { return equal(p.dst.read(name, 0, false), "[]") })
}

func compacted(more ...string) []string {
	return append(more, "cleanup.policy=compact", "segment.ms=50", "min.cleanable.dirty.ratio=0.001")
}

// awaitCompaction writes until the source has removed the record at an offset.
func (s *side) awaitCompaction(name string, offset int64) {
	await(s.t, "compaction", func() error {
		s.produce(name, 0, "filler=x")
		return equal(slices.ContainsFunc(s.read(name, 0, false), func(r bt.Record) bool { return r.Offset == offset }), false)
	})
}

func lastValues(records []bt.Record) map[string]string {
	last := map[string]string{}
	for _, r := range records {
		last[string(r.Key)] = fmt.Sprint(r.Offset, r.Timestamp, r.Value)
	}
	return last
}

func TestX03CompactedSource(t *testing.T) {
	parallel(t)
	p, name := single(t, 1, compacted()...)
	p.src.produce(name, 0, "a=1", "b=1")           // becomes an empty batch, or a gap
	p.src.produce(name, 0, "a=2", "kept=1", "b=2") // keeps its middle
	p.src.produce(name, 0, "a=3", "b=")            // gets a delete horizon
	p.src.awaitCompaction(name, 4)
	p.start()
	p.caughtUp(name)
	must(t, equal(lastValues(p.dst.read(name, 0, false)), lastValues(p.src.read(name, 0, false))))
	p.want(0, "verified", "status", "--verify", "--check")

	next := p.src.ends(name)[0]
	p.src.produce(name, 0, "c=1", "c=2")
	await(t, "compaction runs here too", func() error {
		p.src.produce(name, 0, "filler=x")
		p.caughtUp(name)
		return equal(slices.ContainsFunc(p.dst.read(name, 0, false), func(r bt.Record) bool { return r.Offset == next }), false)
	})
	p.dst.kill(0)
	p.dst.revive()
	p.want(0, "promoted", "promote", name)
	p.want(0, "verified", "status", "--verify", "--check")
}

func TestX04Transactions(t *testing.T) {
	parallel(t)
	// With this timeout the destination would abort hanging transactions after two seconds.
	p := newPair(newSource(t, 1), 1, "transaction.max.timeout.ms=1000")
	name := p.topic("t", 1)
	committed, aborted, open := p.src.begin(name, "committed"), p.src.begin(name, "aborted"), p.src.begin(name, "open")
	p.src.produce(name, 0, "plain")
	must(t, committed.EndTransaction(p.src.ctx(), kgo.TryCommit), aborted.EndTransaction(p.src.ctx(), kgo.TryAbort))
	await(t, "the markers", func() error { return equal(p.src.ends(name), "[6]") })
	p.start()
	p.same(name)
	must(t, equal(valuesOf(p.dst.read(name, 0, true)), "[committed]"))
	p.dst.kill(0)
	p.dst.revive()
	must(t, millrace(t, "transaction", "find-hanging", "-b", p.dst.addrs[0], "--timeout", bt.Patience.String()).Run())
	time.Sleep(3500 * time.Millisecond) // nothing must happen
	must(t, open.EndTransaction(p.src.ctx(), kgo.TryCommit))
	await(t, "the marker", func() error { return equal(p.src.ends(name), "[7]") })
	p.same(name)
	must(t, equal(valuesOf(p.dst.read(name, 0, true)), "[committed open plain]"))
	p.want(0, "verified: 7 records", "status", "--verify", "--check")
}

func TestX05AppendTimeAndLargeBatch(t *testing.T) {
	parallel(t)
	p, name := single(t, 1, "message.timestamp.type=LogAppendTime", "max.message.bytes=6000000")
	p.src.produce(name, 0, "small")
	p.src.produce(name, 0, strings.Repeat("large", 1_000_000), "behind")
	must(t, p.src.setConfig(name, "max.message.bytes", "1000"))
	await(t, "the limit", func() error { return equal(p.src.config(name, "max.message.bytes"), 1000) })
	p.start()
	p.caughtUp(name)
	must(t, equal(p.dst.config(name, "max.message.bytes"), 1000))
	p.want(0, "verified: 3 records", "status", "--verify", "--check")
}

func TestE40CopyNotesTheFramingOfSnappy(t *testing.T) {
	parallel(t)
	p := newPair(newSource(t, 1), 1, "compression.type=uncompressed", "broker.rack=a")
	name := p.topic("t", 1, "retention.ms=-1")
	framed := bt.LogBatch(bt.Snappy, 100)
	framed.Payload = bt.SnappyJava(1, 1, framed.EncodeRecords())
	conn, topic := p.src.leader(name)
	conn.MustProduce(topic, 0, bt.LogBatch(bt.Snappy, 0))
	conn.MustProduce(topic, 0, framed)
	p.start()
	p.caughtUp(name)

	p.dst.cli("", "config", "set", "brokers", "compression.type=producer")
	conn, topic = p.dst.leader(name)
	await(t, "the forms", func() error {
		var got []bool
		for _, b := range conn.Batches(topic, 0, 0) {
			got = append(got, b.Codec == bt.Snappy, strings.HasPrefix(string(b.Payload), string(bt.SnappyJava(1, 1))))
		}
		return equal(got, "[true false true true]")
	})
}

func TestX06MirrorTopicsAreReadOnly(t *testing.T) {
	parallel(t)
	p := newPair(newSource(t, 1), 1, "millrace.mqtt.listeners=mqtt://127.0.0.1:0", "millrace.tier.url=file://"+t.TempDir())
	name := p.topic("t", 1, "retention.ms=86400000")
	p.src.produce(name, 0, "a")
	p.start()
	p.caughtUp(name)
	c, topic := p.dst.leader(name)
	refused := c.Produce(topic, 0, bt.BatchOf("x").Encode())
	wantError(t, "Produce", fmt.Errorf("%w: %s", kerr.ErrorForCode(refused.ErrorCode), *refused.ErrorMessage),
		kerr.PolicyViolation, "millrace mirror promote")
	wantError(t, "DeleteRecords", p.dst.deleteRecords(name, 1), kerr.PolicyViolation, "")
	for _, args := range [][]string{{"topic", "delete-records", name, "--before", "end"}, {"topic", "alter", name, "--partitions", "2"}} {
		out, _ := millrace(t, append(args, "--broker", p.dst.addrs[0])...).CombinedOutput()
		bt.Want(t, string(out)+" names the remedy once", strings.Count(string(out), "millrace mirror promote"), 1)
	}
	wantError(t, "a copied config", p.dst.setConfig(name, "retention.ms", "1"), kerr.PolicyViolation, "millrace mirror promote")
	wantError(t, "tiering", p.dst.setConfig(name, "remote.storage.enable", "true"), kerr.PolicyViolation, "cannot be tiered")
	added, err := p.dst.admin.CreatePartitions(p.dst.ctx(), 1, name)
	wantError(t, "CreatePartitions", cmp.Or(err, added[name].Err), kerr.PolicyViolation, "")
	bt.Want(t, "a transaction", c.NewTransactor(topic).Add() != 0, true)
	must(t, p.dst.setConfig(name, "flush.messages", "1"))

	m := bt.DialMQTT(t, p.dst.brokers[0].MQTTAddr(t, "mqtt"), packet.V5)
	m.Send(bt.MQTTConnect(packet.Connect{Version: packet.V5, ClientID: []byte("c"), CleanStart: true})).Next()
	publish := &packet.Publish{Name: []byte("$kafka/" + name), QoS: 1, ID: 1, Payload: []byte("x")}
	m.Send(publish.Append(nil, packet.V5)).Expect("40 000187")

	// A consumer that is ahead of the copy waits for it.
	bt.Want(t, "a Fetch above the end", c.Fetch(topic, 0, 5).ErrorCode, 0)
	p.same(name)
}

func TestX07TopicsAndConfigsFollow(t *testing.T) {
	parallel(t)
	p, name := single(t, 1, "segment.bytes=2000000", "leader.replication.throttled.replicas=*")
	taken, excluded := p.topic("taken", 1), p.topic("excluded", 1)
	p.dst.create(taken, 1)
	p.dst.produce(taken, 0, "own")
	out := p.start("--exclude", ".*excluded")
	wantOutput := regexp.MustCompile(`(?s)not mirrored: topic \S+taken: this cluster has.*not copied: leader.repl.*` +
		`producers that have used.*mirroring 1 topic `)
	bt.Want(t, out, wantOutput.MatchString(out), true)
	must(t, equal(p.dst.config(name, "segment.bytes"), 2000000), p.dst.setConfig(name, "flush.ms", "7"))

	later := p.topic("later", 2)
	added, err := p.src.admin.CreatePartitions(p.src.ctx(), 2, name)
	_, other := p.src.admin.AlterTopicConfigs(p.src.ctx(), []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: "segment.bytes"}}, name)
	must(t, err, added.Error(), other, p.src.setConfig(name, "retention.ms", "12345678"))
	await(t, "the source has the partitions", func() error { return equal(len(p.src.ends(name)), 3) })
	p.src.produce(name, 2, "a")
	p.src.produce(later, 1, "b")
	p.same(name, later)
	await(t, "the configs", func() error {
		return equal([]string{
			p.dst.config(name, "retention.ms"),
			p.dst.config(name, "segment.bytes"),
			p.dst.config(name, "flush.ms"),
		}, "[12345678 1073741824 7]")
	})
	_, _, err = p.dst.describe(excluded)
	wantError(t, "the excluded topic", err, kerr.UnknownTopicOrPartition, "")
	must(t, equal(valuesOf(p.dst.read(taken, 0, false)), "[own]"))
	p.want(1, "cannot end while topic "+taken+" is not mirrored", "promote", "--all")
	p.want(0, "mirroring 3 topics", "start", p.src.addrs[0], "--exclude", "") // --topics stays
}

func (s *side) acl(principal, name string) *kadm.ACLBuilder {
	return kadm.NewACLs().Topics(name).ResourcePatternType(kadm.ACLPatternLiteral).Allow(principal).AllowHosts("*").Operations(kadm.OpAll)
}

func (s *side) allow(principal, name string) {
	created, err := s.admin.CreateACLs(s.ctx(), s.acl(principal, name))
	must(s.t, err)
	must(s.t, created[0].Err)
	await(s.t, "the rule", func() error { return equal(strings.Contains(s.rules(name), principal), true) })
}

// rules lists the ACLs of a topic.
func (s *side) rules(name string) string {
	response, err := (&kmsg.DescribeACLsRequest{ResourceType: kmsg.ACLResourceTypeTopic,
		ResourceName: &name, ResourcePatternType: 1, Operation: 1,
		PermissionType: 1}).RequestWith(s.ctx(), s.client)
	must(s.t, err)
	var rules []string
	for _, r := range response.Resources {
		for _, a := range r.ACLs {
			rules = append(rules, fmt.Sprint(a.PermissionType, " ", a.Principal))
		}
	}
	slices.Sort(rules)
	return strings.Join(rules, ", ")
}

func (s *side) setQuota(client, key string, value float64) {
	altered, err := s.admin.AlterClientQuotas(s.ctx(),
		[]kadm.AlterClientQuotaEntry{{Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: &client}},
			Ops: []kadm.AlterClientQuotaOp{{Key: key, Value: value, Remove: value == 0}}}})
	must(s.t, err)
	must(s.t, altered[0].Err)
}

func (s *side) quotas(client string) map[string]int {
	described, err := s.admin.DescribeClientQuotas(s.ctx(), true,
		[]kadm.DescribeClientQuotaComponent{{Type: "client-id", MatchName: &client}})
	must(s.t, err)
	values := map[string]int{}
	for _, entry := range described {
		for _, v := range entry.Values {
			values[v.Key] = int(v.Value)
		}
	}
	return values
}

func TestX26ACLsAndQuotasFollow(t *testing.T) {
	parallel(t)
	p := guardedPair(t)
	name := p.prefix + "absent"
	p.dst.allow("User:both", name)
	p.dst.allow("User:own", name)
	p.dst.setQuota(name, "consumer_byte_rate", 111)
	for _, user := range []string{"User:both", "User:theirs", "User:stays"} {
		p.src.allow(user, name)
	}
	p.src.setQuota(name, "consumer_byte_rate", 222)
	p.src.setQuota(name, "producer_byte_rate", 333)
	p.start("--exclude", name) // The ACLs hide that name from the mirror, and are copied regardless.
	state := func(want string) {
		t.Helper()
		await(t, "ACLs and quotas", func() error { return equal(fmt.Sprint(p.dst.rules(name), " ", p.dst.quotas(name)), want) })
	}
	state("ALLOW User:both, ALLOW User:own, ALLOW User:stays, ALLOW User:theirs map[consumer_byte_rate:111 producer_byte_rate:333]")
	for user, want := range map[string]error{"User:both": kerr.PolicyViolation, "User:theirs": kerr.PolicyViolation, "User:own": nil} {
		deleted, err := p.dst.admin.DeleteACLs(p.dst.ctx(), p.dst.acl(user, name))
		must(t, err, equal(deleted[0].Deleted[0].Err, want))
	}
	p.dst.allow("User:own", name)
	removed, err := p.dst.admin.AlterClientQuotas(p.dst.ctx(), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: &name}}, Ops: []kadm.AlterClientQuotaOp{{Key: "consumer_byte_rate", Remove: true}}}})
	must(t, err, equal(removed[0].Err, error(kerr.PolicyViolation)))
	p.dst.kill(0)
	p.dst.revive()
	for _, user := range []string{"User:both", "User:theirs"} {
		_, err := p.src.admin.DeleteACLs(p.src.ctx(), p.src.acl(user, name))
		must(t, err)
	}
	p.src.setQuota(name, "consumer_byte_rate", 0)
	p.src.setQuota(name, "producer_byte_rate", 0)
	state("ALLOW User:both, ALLOW User:own, ALLOW User:stays map[consumer_byte_rate:111]")
}

func TestX27ThrottleAndProgress(t *testing.T) {
	parallel(t)
	p, name := single(t, 1)
	c, topic := p.src.leader(name)
	for range 500 {
		c.MustProduce(topic, 0, bt.BatchOf(strings.Repeat("x", 10_000)))
	}
	p.start("--throttle", "10") // one batch, and then a quarter of an hour's pause
	p.eventually(0, `0\.[1-9]% copied, lag [1-9].*of at most 1`, "status")
	bt.Want(t, "the metric of the lag", p.dst.brokers[0].Metric(t, `millrace_mirror_lag_records{topic="`+name+`"}`) > 0, true)
	p.want(1, `has not gained on the source for \S+ under --throttle, .*; .* is at offset \d+ of the source's 500`,
		"promote", name, "--fence")

	p.start("--throttle", "5kB")
	p.want(1, `catching up: lag \d+, about \S+ left`, "promote", name, "--dry-run")
	var promote *exec.Cmd
	var output *bufio.Reader
	await(t, "the progress of a promotion", func() error {
		promote = p.command("promote", name, "--fence")
		pipe, err := promote.StdoutPipe()
		promote.Stderr, output = promote.Stdout, bufio.NewReader(pipe)
		must(t, err, promote.Start())
		if line, _ := output.ReadString('\n'); !strings.HasPrefix(line, "the copy is catching up: lag ") {
			return fmt.Errorf("%v: %s", promote.Wait(), line)
		}
		return nil
	})
	bt.Want(t, "a fence before the copy is near", p.src.config(name, "max.message.bytes") == "0", false)
	p.start("--throttle", "0")
	rest, _ := io.ReadAll(output)
	said := regexp.MustCompile(`the copy is catching up.*`).ReplaceAllString(string(rest), "")
	if err := promote.Wait(); !timedOut.MatchString(said) && (err != nil || !strings.Contains(said, "promoted "+name)) {
		t.Fatalf("%v: %s", err, rest)
	}
	p.same(name)
}
