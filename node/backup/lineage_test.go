package backup

import (
	"slices"
	"strings"
	"testing"
	"time"

	"millrace/engine/model"
	"millrace/meta/cluster"
)

var (
	tieredID, otherID = model.TopicID{1}, model.TopicID{2}
	firstStart        = time.UnixMilli(1_700_000_000_000)
)

// change is a command that may depend on the state that it is applied to.
type change func(*cluster.Image) cluster.Command

func always(c cluster.Command) change { return func(*cluster.Image) cluster.Command { return c } }

func start(run byte) change {
	at := firstStart.Add(time.Duration(run) * time.Hour)
	return always(cluster.RegisterBroker{ClusterID: "c", NodeID: 1, Incarnation: [16]byte{run}, Time: at})
}

func create(name string, id model.TopicID) change {
	return always(cluster.CreateTopics{Topics: []cluster.NewTopic{{Name: name, ID: id, Partitions: 1, ReplicationFactor: 1,
		Configs: map[string]string{"remote.storage.enable": "true"}}}})
}

func upload(random uint64) change {
	return func(image *cluster.Image) cluster.Command {
		id := model.ShardID{Topic: tieredID}
		t := image.Tier(id)
		t.Sequence, t.End = t.Sequence+1, t.End+100
		t.Head.Sequence, t.Head.Random = t.Sequence, random
		return cluster.CommitTier{ID: id, Tier: t}
	}
}

func keepLonger(image *cluster.Image) cluster.Command {
	return cluster.AlterConfigs{Resources: []cluster.ResourceConfigs{{Kind: cluster.TopicResource, Name: "t",
		Version: image.TopicByID(tieredID).ConfigVersion,
		Configs: map[string]string{"remote.storage.enable": "true", "retention.ms": "-1"}}}}
}

// after returns the state of a broker with one tiered topic after further changes.
func after(t *testing.T, changes ...change) *cluster.Image {
	t.Helper()
	m := cluster.NewMachine()
	setup := []change{always(cluster.RaiseLevel{Level: cluster.LevelTiering}), start(1), create("t", tieredID)}
	for _, c := range append(setup, changes...) {
		if _, err := m.Apply(c(m.Image()).AppendCommand(nil)); err != nil {
			t.Fatal(err)
		}
	}
	return m.Image()
}

func TestStateLacksNothingOfItsOwnBackups(t *testing.T) {
	history := []change{upload(1), create("other", otherID), start(2), keepLonger, upload(2),
		always(cluster.DeleteTopics{IDs: []model.TopicID{otherID}}), start(3), always(cluster.DeleteTopics{IDs: []model.TopicID{tieredID}})}
	for now := range len(history) + 1 {
		for then := range now + 1 {
			if got := missingFrom(after(t, history[:now]...), after(t, history[:then]...)); got != "" {
				t.Errorf("after %d changes it lacks %s of the backup after %d", now, got, then)
			}
		}
	}
}

func TestOldCopyIsToldFromItsOriginal(t *testing.T) {
	idle := always(cluster.AllocateProducerIDs{Count: 1})
	busy := slices.Repeat([]change{start(8), idle, start(9)}, 5)
	f := func(original, copied []change, want string) {
		t.Helper()
		if got := missingFrom(after(t, copied...), after(t, original...)); !strings.Contains(got, want) {
			t.Errorf("it lacks %q, want %q", got, want)
		}
	}
	f([]change{idle}, nil, "later changes")
	f([]change{idle}, []change{start(9), idle, idle}, "a run of node 1")
	f([]change{start(2)}, []change{start(9)}, "a run of node 1")
	// The copy's version has passed the original's.
	f([]change{upload(1)}, busy, "uploads of t-0 up to offset 100")
	f([]change{upload(1)}, append(busy, upload(2)), "uploads of t-0")
	f([]change{keepLonger}, busy, `later configs of the topic "t"`)
	f([]change{create("other", otherID)}, busy, `the topic "other"`)
	f([]change{always(cluster.CreatePartitions{Topics: []cluster.NewPartitions{{Topic: "t", Count: 2}}})}, busy, "more partitions")
}

func TestOnlyAYoungCopyIsShutOut(t *testing.T) {
	original, twin, twinStart := after(t), after(t, start(2)), firstStart.Add(2*time.Hour)
	f := func(own, other *cluster.Image, now time.Time, want bool) {
		t.Helper()
		if got := startedBeside(own, other, 1, now); got != want {
			t.Errorf("at %v: %v", now, got)
		}
	}
	f(original, twin, twinStart.Add(time.Minute), true)
	f(original, twin, twinStart.Add(time.Hour), false)
	f(twin, original, twinStart.Add(time.Minute), false)
}
