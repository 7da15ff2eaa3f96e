package cluster

import (
	"bytes"
	"reflect"
	"strings"
	"testing"
	"time"

	"millrace/access/acl"
	"millrace/engine/model"
)

// mirrorState is a single broker that applies commands in their encoded form.
type mirrorState struct {
	*Machine
	t *testing.T
}

func startMirrorCommand() StartMirror {
	return StartMirror{MirrorSource{"source", []string{"a:1", "b:2"}, "/file", "t.*", "x", 5}, time.UnixMilli(1000).UTC(), 1 << 48}
}

func newMirrorState(t *testing.T, level Level) mirrorState {
	s := mirrorState{NewMachine(), t}
	if _, err := s.Apply(RegisterBroker{ClusterID: "own", NodeID: 1}.AppendCommand(nil)); err != nil {
		t.Fatal(err)
	}
	s.want("", RaiseLevel{level})
	return s
}

// want checks that a command survives its encoding, that its first refusal has a text, and that the state survives a snapshot.
func (s mirrorState) want(refusal string, c Command) {
	s.t.Helper()
	encoded := c.AppendCommand(nil)
	result, err := s.Apply(encoded)
	if err != nil {
		s.t.Fatal(err)
	}
	if parsed, _ := ParseCommand(encoded); !bytes.Equal(parsed.AppendCommand(nil), encoded) {
		s.t.Fatalf("%+v was read as %+v", c, parsed)
	}
	for cut := range encoded {
		if _, err := ParseCommand(encoded[:cut]); err == nil {
			s.t.Fatalf("%T parses from %d of %d bytes", c, cut, len(encoded))
		}
	}
	outcomes, _ := parseOutcomes(result)
	if got := append(outcomes, Outcome{})[0].Message; !strings.Contains(got, refusal) || refusal == "" && got != "" {
		s.t.Fatalf("%T: got %q, want %q", c, got, refusal)
	}
	snapshot, _ := s.Snapshot(nil)
	restored := NewMachine()
	if err := restored.Restore(snapshot); err != nil {
		s.t.Fatal(err)
	}
	if again, _ := restored.Snapshot(nil); !bytes.Equal(again, snapshot) ||
		restored.Image().ProducerIDFloor() != s.Image().ProducerIDFloor() {
		s.t.Fatal("the snapshot does not restore the state")
	}
	for topic := range s.Image().Topics {
		if got := restored.Image().TopicByID(topic.ID).Mirror; !reflect.DeepEqual(got, topic.Mirror) {
			s.t.Fatalf("restored %+v, want %+v", got, topic.Mirror)
		}
	}
}

func (s mirrorState) topic(name string) *Topic { return s.Image().TopicByName([]byte(name)) }

func (s mirrorState) sync(refusal, name string, partitions int32) {
	s.t.Helper()
	s.want(refusal, SyncMirrorTopics{"source", time.UnixMilli(2000), []SourceTopic{{NewTopic{Name: name, ID: model.TopicID{1, name[0]},
		Partitions: partitions, ReplicationFactor: 1, Configs: map[string]string{"retention.ms": "5"}},
		model.TopicID{2, name[0]}, 100_007}}})
}

func (s mirrorState) change(state MirrorState, names ...string) SetMirrorState {
	c := SetMirrorState{State: state, Reason: "why", Time: time.UnixMilli(3000)}
	for _, name := range names {
		t := s.topic(name)
		c.Topics = append(c.Topics, MirrorTopicRef{t.ID, t.Mirror.Version, make([]int64, len(t.Partitions))})
	}
	return c
}

func TestX30MirrorNeedsItsLevel(t *testing.T) {
	s := newMirrorState(t, LevelMirror-1)
	s.want("needs feature level 10", startMirrorCommand())
	s.sync("is not mirrored here", "a", 1)
}

func TestX21MirrorStatesChangeForAllOrNone(t *testing.T) {
	s := newMirrorState(t, LevelMirror)
	s.want("", startMirrorCommand())
	s.sync("", "a", 1)
	s.sync("", "b", 1)
	s.sync("", "b", 2)
	s.want("cannot become promoted", s.change(MirrorPromoted, "a"))
	s.want("", s.change(MirrorSealed, "a", "b"))
	overtaken := s.change(MirrorPromoted, "a", "b")
	s.want("", s.change(MirrorFollowing, "b"))
	s.want("", s.change(MirrorSealed, "b"))
	s.want("changed meanwhile", overtaken)
	ending := s.change(MirrorPromoted, "a")
	ending.End = true
	s.want(`"b" became a mirror topic`, ending)
	if !s.topic("a").Mirroring() || !s.Image().Mirror.Active() {
		t.Fatal("a refused command has promoted")
	}
	s.sync("already exists", "a", 3) // a round that comes late
	s.want("", s.change(MirrorStopped, "a"))
	s.want("cannot become following", s.change(MirrorFollowing, "a"))
	s.want("", s.change(MirrorPromoted, "a", "b"))
	s.want("", CreatePartitions{[]NewPartitions{{Topic: "b", Count: 3}}})
	for _, p := range s.topic("b").Partitions {
		if p.LeaderEpoch != 100_009 {
			t.Fatalf("leader epoch %d", p.LeaderEpoch)
		}
	}
}

func TestMirrorNotesAndDrill(t *testing.T) {
	s := newMirrorState(t, LevelMirror)
	s.want("", startMirrorCommand())
	s.sync("", "a", 2)
	for _, r := range []OffsetRange{{0, 5, 9}, {1, 5, 9}, {0, 5, 12}, {0, 20, 21}} {
		s.want("", NoteMirror{Topics: []MirrorNote{{ID: s.topic("a").ID, Missed: []OffsetRange{r}, Strays: []OffsetRange{r}}},
			Fenced: map[string]Fence{"a": {Previous: "7"}, "b": {ACL: true}}, Unfenced: []string{"c"}})
	}
	if got, want := s.topic("a").Mirror.Missed, []OffsetRange{{1, 5, 9}, {0, 5, 12}, {0, 20, 21}}; !reflect.DeepEqual(got, want) {
		t.Fatalf("missed %v, want %v", got, want)
	}
	for _, offsets := range [][]int64{{7, 9}, {6}} { // the second comes late
		s.want("", NoteMirror{Topics: []MirrorNote{{ID: s.topic("a").ID, Acknowledged: offsets}}})
	}
	m := s.topic("a").Mirror
	remaining := m.Unacknowledged(append(m.Missed, OffsetRange{2, 0, 1}))
	if got, want := remaining, []OffsetRange{{0, 7, 12}, {0, 20, 21}, {2, 0, 1}}; !reflect.DeepEqual(got, want) {
		t.Fatalf("unacknowledged %v, want %v", got, want)
	}
	access := SyncMirrorAccess{ClusterID: "source",
		Quotas: map[QuotaEntity]Quotas{{QuotaUser: {Match: QuotaDefault}}: {ProducerByteRate: 9}},
		ACLs: []acl.Rule{{Principal: "User:a", Host: "*", Name: "a",
			Resource: acl.Topic, Pattern: acl.Literal, Operation: acl.Read, Permission: acl.Allow}}}
	s.want("", access)
	if changes, _ := s.Image().ChangedBy(access); changes || len(s.Image().ACLs()) != 1 {
		t.Fatal("the same ACLs and quotas would be proposed in every round")
	}
	s.Rehome(1, StoreClaim{Drill: true})
	if s.Image().Mirror.Active() || s.topic("a").Mirror.State != MirrorStopped {
		t.Fatal("a drill goes on copying")
	}
}
