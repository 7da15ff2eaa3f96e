package cluster

import (
	"bytes"
	"encoding/hex"
	"maps"
	"reflect"
	"testing"

	"millrace/engine/model"
	"millrace/engine/tierformat"
)

// tieredPartition has one tiered partition on three members.
type tieredPartition struct {
	*members
	t  *testing.T
	id model.ShardID
}

func newTieredPartition(t *testing.T) tieredPartition {
	p := tieredPartition{withPartition(t, 2, 1, 2, 3), t, testShard}
	for _, b := range p.Image().Brokers() {
		upgraded := p.registration(b.NodeID)
		upgraded.LevelMax = LevelTiering
		p.register(upgraded, OK)
		p.unfence(b.NodeID)
	}
	p.do(RaiseLevel{LevelTiering}, OK)
	p.alter(OK, "remote.storage.enable", "true")
	return p
}

func (p tieredPartition) alter(want Code, name, value string) {
	p.t.Helper()
	topic := p.Image().TopicByID(p.id.Topic)
	configs := map[string]string{}
	maps.Copy(configs, topic.Configs)
	configs[name] = value
	p.do(AlterConfigs{[]ResourceConfigs{{Kind: TopicResource, Name: topic.Name, Version: topic.ConfigVersion, Configs: configs}}}, want)
}

func (p tieredPartition) commit(want Code, change func(*CommitTier)) {
	p.t.Helper()
	c := CommitTier{p.id, p.partition().LeaderEpoch, p.Image().Tier(p.id)}
	change(&c)
	p.do(c, want)
}

func exampleTier() Tier {
	return Tier{Start: 10, End: 500, Sequence: 3,
		Head: tierformat.Ref{ID: tierformat.ID{Sequence: 3, LeaderEpoch: 1, Base: 400, Random: 1 << 63},
			Size:       900,
			FooterSize: 80},
		LastEpoch: 1, Bytes: 5000, ObjectBytes: 2000, OldestTime: 7, NewestTime: 9, MaxTimestamp: 9,
		Evicted: 100, EvictedTimestamp: 8}
}

func TestCommitTierBytes(t *testing.T) {
	c := CommitTier{model.ShardID{Topic: testID(1), Partition: 2}, 4, exampleTier()}
	encoded := c.AppendCommand(nil)
	const golden = "17010000000100000000000000000000000104080014e807060602a006ffffffffffffffffff01880ea00102904ea01f0e1212c8011000"
	if got, want := hex.EncodeToString(encoded), golden; got != want {
		t.Errorf("got %s", got)
	}
	if parsed, err := ParseCommand(encoded); err != nil || !reflect.DeepEqual(parsed, c) {
		t.Errorf("%+v, %v", parsed, err)
	}
}

func TestOnlyTheLeaderMovesATierAndOnlyForward(t *testing.T) {
	p := newTieredPartition(t)
	p.commit(OK, func(c *CommitTier) { c.Tier = exampleTier() })
	p.commit(ErrConflict, func(c *CommitTier) { c.Tier.Revision-- })
	p.commit(ErrInvalidRequest, func(c *CommitTier) { c.Tier.Start-- })
	p.commit(ErrInvalidRequest, func(c *CommitTier) { c.Tier.End-- })
	p.commit(ErrInvalidRequest, func(c *CommitTier) { c.Tier.Sequence-- })
	p.commit(ErrUnknownTopicID, func(c *CommitTier) { c.ID.Partition++ })
	deposed := p.partition().LeaderEpoch
	p.fence(p.partition().Leader)
	p.commit(ErrStaleBroker, func(c *CommitTier) { c.LeaderEpoch = deposed })
	if n := testing.AllocsPerRun(10, func() { p.Image().Tier(p.id) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestEndOfTieringVoidsUploadsAndLeavesATombstone(t *testing.T) {
	p := newTieredPartition(t)
	p.commit(OK, func(c *CommitTier) { c.Tier = exampleTier() })
	p.alter(ErrInvalidConfig, "cleanup.policy", "compact")
	p.alter(ErrInvalidConfig, "remote.storage.enable", "false")
	p.alter(OK, "remote.log.delete.on.disable", "true")
	p.alter(OK, "remote.storage.enable", "false")
	if tier := p.Image().Tier(p.id); tier.Holds() || tier.Sequence <= exampleTier().Sequence+1 {
		t.Errorf("%+v", tier)
	}
	p.commit(ErrInvalidConfig, func(*CommitTier) {})
	p.do(DeleteTopics{[]model.TopicID{p.id.Topic}}, OK)
	if deleted := p.restored().DeletedTiers(); len(deleted) != 1 || p.Image().Tier(p.id) != (Tier{}) {
		t.Errorf("tombstones %v", deleted)
	}
	p.do(ForgetTier{p.id.Topic}, OK)
	if len(p.Image().DeletedTiers()) > 0 {
		t.Error("the tombstone stays")
	}
}

func (p tieredPartition) restored() *Image {
	snapshot := appendImage(nil, p.Image())
	image, err := parseImage(snapshot)
	if err != nil || !bytes.Equal(appendImage(nil, image), snapshot) {
		p.t.Fatalf("the snapshot does not come back: %v", err)
	}
	return image
}

func TestRecoveryMarksTiersAsBehind(t *testing.T) {
	p := newTieredPartition(t)
	p.commit(OK, func(c *CommitTier) { c.Tier = exampleTier() })
	p.machine.Recover(1)
	want := exampleTier()
	want.Revision, want.Behind = 2, true
	if p.restored().Tier(p.id) != want {
		t.Errorf("%+v", p.Image().Tier(p.id))
	}
}

func TestTieringStaysOnUntilTheLeaderHasCaughtUp(t *testing.T) {
	for _, mark := range []func(*CommitTier){
		func(c *CommitTier) { c.Tier.Behind = true },
		func(c *CommitTier) { c.Tier.CatchingUp = true },
	} {
		p := newTieredPartition(t)
		p.alter(OK, "remote.log.delete.on.disable", "true")
		p.commit(OK, mark)
		if tier := p.restored().Tier(p.id); tier != p.Image().Tier(p.id) || tier.Behind == tier.CatchingUp {
			t.Errorf("%+v", tier)
		}
		p.alter(ErrInvalidConfig, "remote.storage.enable", "false")
		p.alter(OK, "unclean.leader.election.enable", "true")
		p.alter(OK, "remote.storage.enable", "false")
	}
}
