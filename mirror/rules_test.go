package mirror

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine/model"
	"millrace/kafka/group"
	"millrace/meta/cluster"
)

// want compares the printed forms of two values.
func want(t *testing.T, got any, want string) {
	t.Helper()
	if text := fmt.Sprint(got); text != want {
		t.Errorf("got %s, want %s", text, want)
	}
}

// wantError checks an error's text; "" means that no error is expected.
func wantError(t *testing.T, err error, part string) {
	t.Helper()
	if (err == nil) != (part == "") || err != nil && !strings.Contains(err.Error(), part) {
		t.Errorf("got %v, want %q", err, part)
	}
}

func TestFilterMatchesWholeNames(t *testing.T) {
	f := func(topics, exclude, selected string) {
		t.Helper()
		filter, err := newFilter(cluster.MirrorSource{Topics: topics, Exclude: exclude})
		if err != nil {
			t.Fatal(err)
		}
		want(t, slices.DeleteFunc([]string{"a", "ab", "b", "_a", "__a"}, func(name string) bool {
			wanted, _ := filter.selects(name)
			return !wanted
		}), selected)
	}
	f("", "", "[a ab b _a]")
	f("a|b", "", "[a b]")
	f("", "a|b", "[ab _a]")
	f("a.*", "ab", "[a]")
	f("__a", "", "[__a]")
	f("b|(?i)_{2}A", "", "[b __a]")
	f(".*|__.*", "a.*", "[b _a __a]")
	f("__a", "__.*", "[]")
	for _, wildcard := range []string{".*", ".*|__b", "[^x]*", `\w+`, "(?s).+"} {
		f(wildcard, "", "[a ab b _a]")
	}
}

func TestStartRequest(t *testing.T) {
	f := func(address, refusal string) {
		t.Helper()
		_, err := StartRequest{Addresses: []string{address}}.settings(nil)
		wantError(t, err, refusal)
	}
	f("kafka:9092", "")
	f("[::1]:65535", "")
	for _, address := range []string{"kafka", ":9092", "kafka:0", "kafka:65536", "kafka:+1", "user@kafka:1"} {
		f(address, "is not HOST:PORT")
	}

	m := &cluster.Mirror{MirrorSource: cluster.MirrorSource{ConfigFile: "/file", Topics: "t", Exclude: "x", BytesPerSecond: 5}}
	request := StartRequest{Addresses: []string{"a:1"}, Exclude: new("")}
	kept, _ := request.settings(m)
	want(t, kept, "{ [a:1] /file t  5}")
	m.Ended = true
	fresh, _ := request.settings(m)
	want(t, fresh, "{ [a:1]    0}")
}

func TestCopiedConfigs(t *testing.T) {
	const set, inherited = kmsg.ConfigSourceDynamicTopicConfig, kmsg.ConfigSourceDefaultConfig
	f := func(name, value string, source kmsg.ConfigSource, unfencedLimit, copiedAndLeft string) {
		t.Helper()
		described := []kmsg.DescribeConfigsResponseResourceConfig{{Name: name, Value: &value, Source: source}}
		copied, left := copiedConfigs(described, unfencedLimit)
		want(t, fmt.Sprint(copied, left), copiedAndLeft)
	}
	f("segment.ms", "5", set, "", "map[segment.ms:5] []")
	f("segment.ms", "5", inherited, "", "map[] []")
	f("retention.ms", "5", inherited, "", "map[millrace.inherited.retention.ms:5] []")
	f("retention.ms", "soon", set, "", "map[] [retention.ms]")
	f("vendor.feature", "on", set, "", "map[] [vendor.feature]")
	f("remote.storage.enable", "true", set, "", "map[] [remote.storage.enable]")
	f(messageBytesMax, "0", set, "7", "map[max.message.bytes:7] []")
	f(messageBytesMax, "0", set, "", "map[] [max.message.bytes]")

	f("message.format.version", "2.8", set, "", "map[message.format.version:2.8] []")

	f("millrace.compress.after.ms", "-1", set, "", "map[millrace.compress.after.ms:-1] []")
}

func TestStraysOutlastASourceThatDoesNotAnswer(t *testing.T) {
	topic := &cluster.Topic{Name: "t", Mirror: &cluster.TopicMirror{
		Ends: []int64{5, 5, 5}, Strays: []cluster.OffsetRange{{Partition: 1, From: 5, To: 9}},
	}}
	strays := straysOf(topic, 4, map[topicPartition]int64{{"t", 0}: 5, {"t", 2}: 6, {"t", 3}: 2}) // partition 3 was added since
	want(t, strays, "[{1 5 9} {2 5 6} {3 0 2}]")
	want(t, rangeEnds(append(strays, cluster.OffsetRange{Partition: 1, To: 3})), "[0 9 6 2]")
}

func TestCatchingUp(t *testing.T) {
	f := func(before, lag int64, progress string) {
		t.Helper()
		want(t, catchingUp(before, lag, 3*time.Second), progress)
	}
	f(100, 100, "<nil>")
	f(100, 101, "<nil>")
	f(100, 70, "the copy is catching up: lag 70, about 7s left")
	f(1<<62, 1<<62-1, "the copy is catching up: lag 4611686018427387903, about 277777h46m40s left")
}

func TestSnapshotIsCopied(t *testing.T) {
	topic := &cluster.Topic{Name: "t", Partitions: make([]cluster.Partition, 1)}
	s := snapshot{at: time.Now().Add(-time.Hour), ends: map[topicPartition]int64{{"t", 0}: 10}}
	f := func(r partitionReport, lag, lacks string) {
		t.Helper()
		want(t, s.copied(topic, r), lacks)
		want(t, s.lag([]*cluster.Topic{topic}, survey{partitions: map[model.ShardID]partitionReport{{}: r}}), lag)
	}
	const unheard = "has not been compared with the source since the check"
	f(partitionReport{HighWatermark: 10, SourceEnd: 10, WasCurrent: true, CurrentAge: time.Minute}, "0", "")
	f(partitionReport{HighWatermark: 10, SourceEnd: 12}, "2", "")
	f(partitionReport{HighWatermark: 10, SourceEnd: 10, WasCurrent: true, CurrentAge: 24 * time.Hour}, "0", unheard)
	f(partitionReport{HighWatermark: 10, SourceEnd: -1}, "0", unheard)
	f(partitionReport{HighWatermark: 4, SourceEnd: -1, Problem: "why"}, "6", "is at offset 4 of the source's 10 (why)")
}

func TestSnapshotDiffers(t *testing.T) {
	of := func(end, committed int64) snapshot {
		groups := sourceGroups{offsets: map[string][]group.CommitOffset{"g": {{Offset: committed}}}}
		return snapshot{ends: map[topicPartition]int64{{"t", 0}: end}, groups: groups}
	}
	wantError(t, of(5, 3).differs(of(5, 3)), "")
	wantError(t, of(6, 3).differs(of(5, 3)), "moved from offset 5 to 6")
	wantError(t, of(5, 4).differs(of(5, 3)), `group "g" still commits`)
}

func TestSessionSendsOnlyChanges(t *testing.T) {
	var s session
	at := func(partition int32, offset int64) *cursor {
		return &cursor{assignment: assignment{mirrored: &mirrored{at: topicPartition{"t", partition}}}, next: offset}
	}
	f := func(answer int32, asked string, wanted ...*cursor) {
		t.Helper()
		request := s.request(wanted)
		text := fmt.Sprintf("session %d epoch %d:", request.SessionID, request.SessionEpoch)
		for _, topic := range request.Topics {
			for _, p := range topic.Partitions {
				text += fmt.Sprintf(" %d@%d", p.Partition, p.FetchOffset)
			}
		}
		for _, topic := range request.ForgottenTopics {
			text += fmt.Sprint(" forget ", topic.Partitions)
		}
		want(t, text, asked)
		s.answered(answer)
	}
	f(0, "session 0 epoch 0: 0@0 1@0", at(0, 0), at(1, 0)) // the broker creates no session
	f(7, "session 0 epoch 0: 0@0 1@0", at(0, 0), at(1, 0))
	f(7, "session 7 epoch 1: 1@5", at(0, 0), at(1, 5))
	f(7, "session 7 epoch 2: 2@0 forget [0]", at(1, 5), at(2, 0))
	s.resend(topicPartition{"t", 0}) // a partition that is not in the session
	f(7, "session 7 epoch 3:", at(1, 5), at(2, 0))
	s.resend(topicPartition{"t", 1})
	f(8, "session 7 epoch 0: 1@5 2@0", at(1, 5), at(2, 0))
}

func TestUndoCommandsQuoteThePath(t *testing.T) {
	m := &cluster.Mirror{MirrorSource: cluster.MirrorSource{Addresses: []string{"a:1"}, ConfigFile: "/it's"},
		Fences: map[string]cluster.Fence{"t": {}, "hidden": {ACL: true}}}
	want(t, undoCommands(m, func(name string) bool { return name == "t" }),
		`[millrace topic alter t --delete-config max.message.bytes --broker a:1 --client-config '/it'\''s']`)
}
