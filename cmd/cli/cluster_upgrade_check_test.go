package cli

import (
	"fmt"
	"strings"
	"testing"
)

func pointsOf(in installation) string {
	var points []string
	for _, p := range checkUpgrade(in).Points {
		points = append(points, fmt.Sprint(p.Name, p.Nodes, p.Topics))
	}
	return strings.Join(points, " ")
}

func TestUpgradeCheckNamesTheConfigsThatApply(t *testing.T) {
	// Node 2 has the settings, and describes the topic with them. Node 1 has only defaults.
	f := func(settings, topic, want string) {
		t.Helper()
		in := installation{level: 15, nodes: []installedNode{
			{id: 1, levelMax: 15, topics: map[string]describedConfigs{"t": {}}},
			{id: 2, levelMax: 15, settings: describedAs(settings), topics: map[string]describedConfigs{"t": describedAs(topic), "u": {}}},
		}}
		if got := pointsOf(in); got != want {
			t.Errorf("settings %q, topic %q: %q, want %q", settings, topic, got, want)
		}
	}
	f("", "", "")

	f("", "+retention.bytes=0", "retention_bytes[] [t]")
	f("", "+retention.bytes=-1", "")
	f("", "+retention.bytes=1000 +cleanup.policy=compact", "")
	f("", "+retention.bytes=1000 +cleanup.policy=compact,delete", "retention_bytes[] [t]")
	f("log.retention.bytes=1000", "+retention.bytes=-1", "retention_bytes[2] []")

	f("", "+flush.ms=1000", "flush[] [t]")
	f("", "+flush.messages=9223372036854775807", "flush[] [t]")
	f("", "+flush.ms=1000 +flush.messages=1", "")
	f("log.flush.interval.ms=1000", "flush.ms=1000", "flush[2] [t]")
	f("log.flush.interval.ms=1000 millrace.meta.fsync=false", "flush.ms=1000", "")
	f("", "+flush.ms=1000 millrace.acks.fsync=false", "")

	f("", "+C=zstd", "codec[] [t] kept_batches[] [t]")
	f("C=lz4", "+C=uncompressed", "codec[2] []")

	const difference, after = "+message.timestamp.difference.max.ms=1000 ", "message.timestamp.after.max.ms="
	f("", difference+after+"3600000", "timestamps[] [t]")
	f("", difference+"+"+after+"3600000", "")
	f("", difference+after+"5000", "")
	f("", difference, "")
	f("", after+"3600000", "")

	f("K=auto", "K=auto", "keep_compressed[2] [] kept_batches[2] [t]")
	f("K=auto", "K=auto +cleanup.policy=compact", "keep_compressed[2] [] kept_batches[2] []")
	f("*K=true", "*K=true", "kept_batches[2] [t]")

	f("", "+C=producer", "producer[] [t]")
	f("", "+C=producer +K=true", "kept_batches[] [t]")
	f("*C=producer", "*C=producer", "producer[2] []")
	f("C=producer", "C=producer", "")
}

func TestUpgradeCheckNamesTheLevelAndTheMirror(t *testing.T) {
	f := func(in installation, want, text string) {
		t.Helper()
		if got, lines := pointsOf(in), fmt.Sprint(checkUpgrade(in).lines()); got != want || !strings.Contains(lines, text) {
			t.Errorf("%+v: %q, want %q and %q in %s", in, got, want, text, lines)
		}
	}
	released, older := installedNode{id: 1, levelMax: 15}, installedNode{id: 2, levelMax: 14}
	f(installation{level: 15, nodes: []installedNode{released}}, "", "No step was found")
	f(installation{level: 14, nodes: []installedNode{released}}, "level[] []", "Run `millrace cluster upgrade`")
	f(installation{level: 14, nodes: []installedNode{released}, alone: true}, "level[] []", "The first start raises")
	f(installation{level: 14, nodes: []installedNode{released, older}}, "older_release[2] []", "Nodes: 2")
	f(installation{level: 14, mirrored: []string{"b", "a"}}, "level[] [] mirror[] [a b]", "Topics: a, b")
}

func TestUpgradeCheckDoesNotClearWhatItCouldNotRead(t *testing.T) {
	c := checkUpgrade(installation{level: 15, gaps: []string{"the settings of node 2"}})
	text := strings.Join(c.lines(), "\n")
	if c.Complete || strings.Contains(text, "No step") || !strings.Contains(text, "Not examined:\n- the settings of node 2") {
		t.Errorf("complete is %t, and the text is:\n%s", c.Complete, text)
	}
}
