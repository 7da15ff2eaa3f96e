package cli

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestExportIsProducedIntoOtherPartitionsOnlyOnRequest(t *testing.T) {
	t.Parallel()
	b := servePiped(t, t.TempDir())
	var lines strings.Builder
	for n := range 30 {
		fmt.Fprintf(&lines, "key%d:%d\n", n%10, n)
	}
	for topic, partitions := range map[string]string{"old": "3", "same": "3", "fewer": "2", "more": "5", "live": "5", "kept": "5"} {
		b.must("", "topic", "create", topic, "--partitions", partitions)
	}
	b.must(lines.String(), "produce", "old", "-K", ":")
	b.must(lines.String(), "produce", "live", "-K", ":")
	// The page's export adds the number of partitions.
	export := strings.ReplaceAll(b.must("", "consume", "old", "-f", "json"), `{"topic":`, `{"topic_partitions":3,"topic":`)
	replay := func(code int, rest, want string) {
		t.Helper()
		wantOutput(t, code, want, fmt.Sprintf("produce -f json -b %s --file %s %s", b.Listeners, inputFile(t, export), rest))
	}
	wantEqual := func(topic, model, partition string) {
		t.Helper()
		read := func(topic string) []string {
			return slices.Sorted(strings.Lines(b.must("", "consume", topic, "-p", partition, "-K", ":")))
		}
		if got, want := read(topic), read(model); len(want) == 0 || !slices.Equal(got, want) {
			t.Errorf("partition %s of %s has %q, want %q", partition, topic, got, want)
		}
	}

	for _, topic := range []string{"fewer", "more"} {
		replay(1, topic, "give --partition-by key, or --partition-by input to keep the numbers; nothing was written")
	}
	replay(2, "more --partition-by hash", "neither key nor input")
	replay(0, "more --partition-by key", "30 records")
	replay(0, "kept --partition-by input", "30 records")
	replay(0, "same", "30 records")
	wantEqual("more", "live", "0,1")
	wantEqual("kept", "old", "0,1")
	wantEqual("same", "old", "0,1")

	export = `{"partition":1,"topic_partitions":3,"value":"keyless"}` + "\n"
	replay(0, "fewer", "1 record")
	export = `{"partition":2,"topic_partitions":3,"value":"keyless"}` + "\n"
	replay(1, "fewer", "--partition-by key lets the keys choose")
}

func TestProduceWarnsOfRecordsOlderThanTheRetention(t *testing.T) {
	t.Parallel()
	b := servePiped(t, t.TempDir())
	for config, warns := range map[string]bool{
		"retention.ms=86400000": true, "retention.ms=-1": false, "cleanup.policy=compact": false, "message.timestamp.type=LogAppendTime": false,
	} {
		topic := strings.ReplaceAll(config, "=", "-")
		b.must("", "topic", "create", topic, "-c", config)
		warnings := b.must(`{"key":"k","value":"v","timestamp":1700000000000}`, "produce", topic, "-f", "json")
		if strings.Contains(warnings, "2023-11-14T22:13:20Z, is beyond the topic's retention.ms") != warns {
			t.Errorf("with %s: %q, want a warning: %v", config, warnings, warns)
		}
	}
}
