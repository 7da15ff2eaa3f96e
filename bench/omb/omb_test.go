package omb

import (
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
		if got, err := Parse([]byte(strings.ReplaceAll(sample, old, replacement))); got != want || err != nil {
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
		if _, err := Parse([]byte(strings.Replace(sample, old, replacement, 1))); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q as %q: %v, want %q", old, replacement, err, want)
		}
	}
	f(sample, "# nothing\n", "has no workload")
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
