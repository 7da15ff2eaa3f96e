//go:build sim

package scenario

import (
	"fmt"
	"math/rand/v2"
	"time"

	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

const compressAfter = "millrace.compress.after.ms"

func (s *simulation) drawSettings() {
	s.Slowdown = bt.Pick[time.Duration](1, 2, 4, 4, 6, 6, 6, 6, 8, 8, 8, 8, 8, 8, 8, 8) // Light traffic leaves the CPU to more faults.
	s.durable = rand.IntN(2) == 0 || s.Unreplicated && rand.IntN(2) == 0
	if s.durable {
		s.Set("log.flush.interval.messages", "1")
	}
	if rand.IntN(8) == 0 && len(s.Nodes) > 1 { // The nodes then use TLS, whose handshakes take much CPU.
		s.Set("millrace.cluster.secret", "the-secret-of-the-simulated-cluster")
		s.useNames()
		for _, n := range s.Nodes { // Nodes that differ are those of a rolling restart.
			n.Settings["millrace.replication.encryption"] = bt.Pick("true", "false", "false")
		}
	}
	s.Set(scrubPeriod, bt.Pick("4000", "10000", "20000"))
	s.Set("min.insync.replicas", fmt.Sprint(min(2, len(s.Nodes))))
	s.Set("group.initial.rebalance.delay.ms", "0")
	for _, n := range s.Nodes {
		n.Settings["millrace.cache.bytes"] = bt.Pick("0", "1048576", "1048576", "65536", "67108864")
	}
	s.drawCompression()
	s.drawHealing()
	s.drawTuning()
}

// drawCompression has most nodes compress records within seconds. Each start draws the size of its chunks.
func (s *simulation) drawCompression() {
	if rand.IntN(5) == 0 {
		return
	}
	s.run.Counts["seeds that compress early"]++
	ages := []string{"0", "0", "300", "2000", "8000"}
	s.Set(compressAfter, bt.Pick(ages...))
	for _, n := range s.Nodes {
		n.Settings["millrace.compress.cache.bytes"] = bt.Pick("65536", "2097152", "268435456")
		if rand.IntN(2) == 0 { // Replicas then hold their appends in different forms for long.
			n.Settings[compressAfter] = bt.Pick(append(ages, "60000", "-1")...)
		}
	}
}

// drawTuning draws what users change without changing what the cluster promises. An empty choice leaves the default.
func (s *simulation) drawTuning() {
	s.Variety = &lab.Variety{TopicConfigs: drawTopicConfigs}
	set := func(name string, choices ...string) {
		if value := bt.Pick(choices...); value != "" {
			s.Set(name, value)
		}
	}
	s.flushesAlone = !s.durable && rand.IntN(3) > 0
	if !s.flushesAlone && !s.durable {
		s.Set(bt.AcksFsync, "false")
	}
	if !s.flushesAlone || rand.IntN(2) == 0 {
		if !s.durable {
			set("log.flush.interval.messages", never, "2", "10", "500")
		}
		set("log.flush.interval.ms", "", "", "", "0", "20", "1000")
	}
	throttle := fmt.Sprint(1_600_000 / int64(s.Slowdown)) // A follower must still gain on the producers.
	set("leader.replication.throttled.rate", "", throttle)
	set("follower.replication.throttled.rate", "", throttle)
	set("replica.alter.log.dirs.io.max.bytes.per.second", "", "20000", throttle)
	set("replica.lag.time.max.ms", "", "", "", "8000")
	set("fetch.max.bytes", "", "", "", "65536")
	set("max.incremental.fetch.session.cache.slots", "", "", "", "0", "2")
	set("millrace.net.outbound.bytes.max", "", "65536")
	set("millrace.offsets.topic.enable", "", "", "", "true")
	set("millrace.shutdown.wait.ms", "", "", "", "2000")
	set("log.local.retention.bytes", "", "", "20000")
	set("millrace.tier.compression", "", "none")
	set("millrace.tier.cache.bytes", "", "1048576")
	if rand.IntN(6) == 0 && s.run.Workload != "mirror" { // The commands of a mirror would need a login too.
		s.drawLogins()
	}
	if rand.IntN(3) == 0 || (s.run.Workload == "tiering" && rand.IntN(2) == 0) {
		s.Set("replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector")
		for _, n := range s.Nodes {
			n.Settings["broker.rack"] = fmt.Sprint("rack-", n.ID%3)
			n.Settings["millrace.replication.compression"] = bt.Pick("none", "zstd", "zstd", "zstd")
			n.Settings["millrace.replication.compression.bytes.max"] = bt.Pick("1073741824", "1073741824", "8388608")
		}
	}
}

func drawTopicConfigs() map[string]string {
	configs := map[string]string{}
	set := func(name string, choices ...string) {
		if value := bt.Pick(choices...); value != "" {
			configs[name] = value
		}
	}
	set(compressAfter, "", "", "", "", "", "", "", "-1", "0", "1000")
	set("compression.type", "", "", "", "", "", "", "producer", "uncompressed", "snappy", "snappy", "lz4", "gzip", "zstd")
	set("message.timestamp.type", "", "", "", "LogAppendTime")
	set("segment.bytes", "1048576", "1048576", "1073741824")
	set("segment.ms", "", "", "2000", "15000")
	set("segment.jitter.ms", "", "1000")
	set("file.delete.delay.ms", "0", "0", "2000")
	set("leader.replication.throttled.replicas", "", "", "*", "0:1,1:2,2:3")
	set("follower.replication.throttled.replicas", "", "", "*", "0:2,1:3,2:1")
	return configs
}
