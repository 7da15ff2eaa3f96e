package omb

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
)

const sample = `# Orders
name: Orders
topics: 2
partitionsPerTopic: 12
messageSize: 500
useRandomizedPayloads: true
randomBytesRatio: 0.25
randomizedPayloadPoolSize: 10
keyDistributor: "KEY_ROUND_ROBIN"
subscriptionsPerTopic: 3
consumerPerSubscription: 4
producersPerTopic: 5
producerRate: 10000
consumerBacklogSizeGB: 2
testDurationMinutes: 15
`

func TestSpellingsMeanTheSame(t *testing.T) {
	want := Workload{Name: "Orders", Topics: 2, Partitions: 12, Producers: 5, Subscriptions: 3, Consumers: 4, Keys: RoundRobin,
		SizeBytes: 500, RandomRatio: 0.25, Pool: 10, Rate: 10_000, BacklogBytes: 2 << 30, DrainRatio: 1,
		Duration: 15 * time.Minute, Warmup: time.Minute}
	f := func(old, replacement string) {
		t.Helper()
		if got, _, err := Parse([]byte(strings.ReplaceAll(sample, old, replacement)), false); got != want || err != nil {
			t.Errorf("%q as %q: %+v, %v", old, replacement, got, err)
		}
	}
	f("\n", "\n")
	f("\n", "  \n\n  ")
	f("# Orders", "# \xdcbersicht\n---")
	f("15\n", "15\n---\n")
	f(": ", ":\u00a0")
	f("partitionsPerTopic", "Partitions_per_topic")
	f("KEY_ROUND_ROBIN", "key-round-robin")
	f("true", "Yes")
	f("12", "012")
	f("10000", "1e4 # a second")
	f("10000", `"10_000"`)
	f("topics: 2", "topics: 2.0\npayloadFile: unused\nwarmupDurationMinutes:")
}

func TestFaultsAreNamed(t *testing.T) {
	f := func(old, replacement, want string) {
		t.Helper()
		if _, _, err := Parse([]byte(strings.Replace(sample, old, replacement, 1)), false); err == nil ||
			!strings.Contains(err.Error(), want) {
			t.Errorf("%q as %q: %v, want %q", old, replacement, err, want)
		}
	}
	f(sample, "# nothing\n", "empty file is not a workload")
	f(sample, "- 1\n", "line 1: not a workload")
	f(sample, "name: Kafka\ndriverClass: x\n", "a driver file")
	f("15\n", "15\n---\ntopics: 1\n", "line 17: a second workload")
	f("topics: 2", "topics:2", "not valid YAML: line")
	f("topics: 2", "topics: 0", `line 3: "topics" is 0, but must be between 1 and 1000000`)
	f("topics: 2", "topics: 2.5", "whole number")
	f("topics: 2", "topics: .nan", "plain number")
	f("topics: 2", "topics: NaN", "must be between")
	f("topics: 2", "topics: [2]", "single value")
	f("topics: 2", "", "topics is missing")
	f("name: Orders", "Topics: 1", `line 3: "topics" is already in line 2`)
	f("consumerPer", "consumersPer", `line 11: "consumersPerSubscription" is not a key of a workload, which has name, topics`)
	f("10000", "10,000", "thousands separators")
	f("10000", "10.000", "thousands separators")
	f("10000", "", `line 13: "producerRate" is empty`)
	f("500", "1KB", "without a unit")
	f("KEY_ROUND_ROBIN", "ZIPF", "one of NO_KEY")
}

func TestUnknownKeysCanBeIgnored(t *testing.T) {
	w, ignored, err := Parse([]byte(sample+"sampleRateMillis: 1000\nextra: [1, 2]\n"), true)
	if err != nil || w.Topics != 2 || !slices.Equal(ignored, []string{"sampleRateMillis", "extra"}) {
		t.Errorf("%+v, %q, %v", w, ignored, err)
	}
	if _, ignored, err := Parse([]byte(sample+"producerStartRate: 1000\n"), false); err != nil || len(ignored) != 1 {
		t.Errorf("with a key of a fork: %q, %v", ignored, err)
	}
}

func TestAVariableStandsForItsDefault(t *testing.T) {
	w, _, err := Parse([]byte(strings.Replace(sample, "10000", "${RATE:-250}", 1)), false)
	if err != nil || w.Rate != 250 {
		t.Errorf("%+v, %v", w, err)
	}
}

func TestDriver(t *testing.T) {
	const file = "driverClass: a.KafkaBenchmarkDriver\nreplicationFactor: 3\nreset: true\ntopicConfig: \"\"\n" +
		"commonConfig: |\n  bootstrap.servers=a:1\n  acks=1\n  # b=c\nproducerConfig: |\n  acks = all\n  long=a \\\n  b\n"
	d, err := ParseDriver([]byte(file))
	if want := map[string]string{"bootstrap.servers": "a:1", "acks": "all", "long": "a b"}; err != nil || d.Replicas != 3 ||
		len(d.Topic) != 0 || !maps.Equal(d.Clients, want) || len(d.Ignored) != 1 || d.Ignored[0] != "reset" {
		t.Errorf("%+v, %v", d, err)
	}
	if same, err := ParseDriver([]byte(strings.Replace(file, "Kafka", "Redpanda", 1))); err != nil || !maps.Equal(same.Clients, d.Clients) {
		t.Errorf("for Redpanda's driver: %+v, %v", same, err)
	}
	f := func(old, replacement, want string) {
		t.Helper()
		if _, err := ParseDriver([]byte(strings.Replace(file, old, replacement, 1))); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q as %q: %v, want %q", old, replacement, err, want)
		}
	}
	f(file, "", "empty file is not a driver file")
	f(file, sample, "no driverClass")
	f("Kafka", "Pulsar", "only files for KafkaBenchmarkDriver")
	f("Factor: 3", "Factor: 0", "between 1 and")
	f("acks=1", "acks", `line 5: "commonConfig" has a line that is not KEY=VALUE`)
}
