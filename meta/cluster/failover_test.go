package cluster

import (
	"errors"
	"fmt"
	"strconv"
	"testing"

	"millrace/engine/model"
)

var testShard = model.ShardID{Topic: testID(1)}

// members is a cluster of live brokers, numbered from 1.
type members struct {
	testing.TB
	*Client
	machine *Machine
}

func newMembers(t testing.TB, racks ...string) *members {
	m := &members{TB: t}
	m.machine, m.Client = newLocal()
	for i, rack := range racks {
		c := m.registration(int32(i + 1))
		c.Rack = rack
		m.register(c, OK)
		m.unfence(c.NodeID)
	}
	return m
}

// withPartition returns four brokers and testShard.
func withPartition(t testing.TB, minISR int, replicas ...int32) *members {
	m := newMembers(t, "", "", "", "")
	mustCreate(t, m.Client, NewTopic{Name: "t", ID: testShard.Topic, Partitions: -1, ReplicationFactor: -1,
		Assignments: [][]int32{replicas}, Configs: map[string]string{"min.insync.replicas": strconv.Itoa(minISR)}})
	return m
}

func (m *members) registration(id int32) RegisterMember {
	c := RegisterMember{RegisterBroker: RegisterBroker{ClusterID: "c", NodeID: id, Time: testTime}, LevelMax: LevelCluster, Intact: true}
	if b := m.Image().Broker(id); b != nil {
		c.PreviousEpoch, c.Incarnation[0] = b.Epoch, b.Incarnation[0]+1
	}
	return c
}

func (m *members) register(c RegisterMember, want Code) {
	m.Helper()
	if got, err := m.RegisterMember(m.Context(), c); err != nil || got.Code != want {
		m.Fatalf("%+v: %+v, %v, want code %d", c, got, err, want)
	}
}

func (m *members) restart(id int32, intact bool) {
	c := m.registration(id)
	c.Intact = intact
	m.register(c, OK)
	m.unfence(id)
}

func (m *members) do(c Command, want Code) {
	m.Helper()
	if got, err := m.Operate(m.Context(), c); err != nil || got[0].Code != want || got[0].Failed() && got[0].Message == "" {
		m.Fatalf("%T%+[1]v: %+v, %v, want code %d", c, got, err, want)
	}
}

func (m *members) sessions(ids ...int32) (list []Session) {
	for _, id := range ids {
		list = append(list, m.Image().Broker(id).Session())
	}
	return list
}

func (m *members) fence(ids ...int32)   { m.do(FenceBrokers{Brokers: m.sessions(ids...)}, OK) }
func (m *members) unfence(ids ...int32) { m.do(UnfenceBrokers{m.sessions(ids...)}, OK) }

func (m *members) partition() *Partition {
	_, p := m.Image().Partition(testShard)
	return p
}

func (m *members) alterISR(leader int32, add ...int32) AlterISR {
	return AlterISR{[]ISRChange{{ID: testShard, PartitionEpoch: m.partition().PartitionEpoch, Add: m.sessions(add...), Leader: leader}}}
}

func (m *members) election(leader int32) ElectLeaders {
	return ElectLeaders{[]Election{{testShard, m.partition().PartitionEpoch, m.sessions(leader)[0]}}}
}

func (m *members) expect(want string) {
	m.Helper()
	p := m.partition()
	if got := fmt.Sprintf("leader %d epoch %d of %v ISR %v ELR %v", p.Leader, p.LeaderEpoch, p.Replicas, p.ISR, p.ELR()); got != want {
		m.Fatalf("got  %s\nwant %s", got, want)
	}
}

func TestN07StaleBrokerEpoch(t *testing.T) {
	m := withPartition(t, 1, 1, 2)
	old := m.sessions(2)[0]
	m.restart(2, true)
	for _, s := range []Session{old, {NodeID: 9, Epoch: 1}} {
		m.do(FenceBrokers{Brokers: []Session{s}}, ErrStaleBroker)
		m.do(UnfenceBrokers{[]Session{s}}, ErrStaleBroker)
		m.do(UpdateBroker{Broker: s}, ErrStaleBroker)
		m.do(ResignReplicas{s, []model.ShardID{testShard}}, ErrStaleBroker)
	}
	m.expect("leader 1 epoch 0 of [1 2] ISR [1 2] ELR []")
}

func TestN08UnregisterBroker(t *testing.T) {
	m := withPartition(t, 2, 1, 2)
	m.do(UnregisterBroker{1}, ErrInvalidRequest)
	m.do(UnregisterBroker{9}, ErrUnknownBroker)
	m.fence(1, 2)
	m.do(UnregisterBroker{1}, OK)
	m.do(UnregisterBroker{2}, ErrInvalidRequest) // the last clean replica
	m.restart(1, true)
	m.expect("leader -1 epoch 1 of [1 2] ISR [] ELR [2]")
}

func TestN16MinISRIsCappedByTheReplicas(t *testing.T) {
	m := withPartition(t, 3, 1, 2)
	m.do(reassignment(1, 2, 3), OK)
	if m.partition().UnderMinISR(3) {
		t.Error("both replicas are not enough")
	}
	m.fence(2)
	if !m.partition().UnderMinISR(3) {
		t.Error("one replica is enough")
	}
}

func TestN32FencedFollower(t *testing.T) {
	for minISR, elr := range map[int]string{1: "[]", 2: "[2]"} {
		m := withPartition(t, minISR, 1, 2)
		m.fence(2)
		m.expect("leader 1 epoch 0 of [1 2] ISR [1] ELR " + elr)
	}
}

func TestN33FencedFollowerReturns(t *testing.T) {
	m := withPartition(t, 2, 1, 2)
	m.fence(2)
	m.do(m.alterISR(1, 2), ErrInvalidRequest)
	m.unfence(2)
	m.expect("leader 1 epoch 0 of [1 2] ISR [1] ELR [2]")
	m.do(m.alterISR(1, 2), OK)
	m.expect("leader 1 epoch 0 of [1 2] ISR [1 2] ELR []")
}

func TestN34OnlyReplicaIsFenced(t *testing.T) {
	m := withPartition(t, 1, 1)
	m.fence(1)
	m.expect("leader -1 epoch 1 of [1] ISR [] ELR [1]")
	m.restart(1, false)
	m.expect("leader 1 epoch 2 of [1] ISR [1] ELR []")
}

func TestN36StaleReplicaLeadsOnlyUncleanly(t *testing.T) {
	for _, unclean := range []bool{false, true} {
		m := withPartition(t, 1, 1, 2)
		m.fence(2)
		m.fence(1)
		m.unfence(2)
		m.expect("leader -1 epoch 1 of [1 2] ISR [] ELR [1]")
		want := "leader 1 epoch 2 of [1 2] ISR [1] ELR []"
		if unclean {
			m.do(m.election(2), OK)
			want = "leader 2 epoch 2 of [1 2] ISR [2] ELR []"
		}
		m.unfence(1)
		m.expect(want)
	}
}

func TestN37FirstIntactReplicaLeads(t *testing.T) {
	for intact, want := range map[bool]string{
		true:  "leader 2 epoch 2 of [1 2] ISR [2] ELR [1]",
		false: "leader -1 epoch 1 of [1 2] ISR [] ELR [1]",
	} {
		m := withPartition(t, 2, 1, 2)
		m.fence(1, 2)
		m.restart(2, intact)
		m.expect(want)
	}
}

func TestN39StaleISRChange(t *testing.T) {
	m := withPartition(t, 1, 1, 2, 3)
	m.restart(2, false)
	late := m.alterISR(1, 2)
	m.fence(3)
	m.do(late, ErrConflict)
	late = m.alterISR(1, 2)
	m.restart(2, false)
	m.do(late, ErrStaleBroker)
	m.do(late, ErrConflict) // the refusal has raised the partition epoch
	m.expect("leader 1 epoch 0 of [1 2 3] ISR [1] ELR []")
	m.do(m.alterISR(1, 2), OK)
}

func TestN44ElectLeaders(t *testing.T) {
	m, prefer := withPartition(t, 1, 1, 2), PreferLeaders{[]model.ShardID{testShard}}
	m.do(prefer, ErrElectionNotNeeded)
	m.do(m.election(2), ErrElectionNotNeeded)
	m.do(PreferLeaders{[]model.ShardID{{Topic: testID(9)}}}, ErrUnknownTopic)
	m.fence(1)
	m.do(prefer, ErrPreferredUnavailable)
	m.unfence(1)
	m.do(m.alterISR(2, 1), OK)
	m.do(prefer, OK)
	m.do(m.alterISR(m.partition().Successor(m.Image(), 1)), OK)
	m.expect("leader 1 epoch 2 of [1 2] ISR [1 2] ELR []")
	m.fence(1, 2)
	m.do(m.election(2), ErrNoEligibleLeader)
}

func TestStoppedBrokerStaysFenced(t *testing.T) {
	m := withPartition(t, 1, 1)
	m.do(FenceBrokers{m.sessions(1), true}, OK)
	m.fence(1)
	m.unfence(1)
	m.expect("leader -1 epoch 1 of [1] ISR [] ELR [1]")
	m.restart(1, true)
	m.expect("leader 1 epoch 2 of [1] ISR [1] ELR []")
}

func TestLargestDefaultOfMinISRCounts(t *testing.T) {
	m := newMembers(t, "", "")
	mustCreate(t, m.Client, NewTopic{Name: "t", ID: testShard.Topic, Partitions: -1, ReplicationFactor: -1, Assignments: [][]int32{{1, 2}}})
	m.do(UpdateBroker{m.sessions(2)[0], Traits{MinISR: 2}}, OK)
	m.fence(2)
	m.expect("leader 1 epoch 0 of [1 2] ISR [1] ELR [2]")
	m.restart(2, true) // with a default of 1, so the high watermark moves without it
	m.expect("leader 1 epoch 0 of [1 2] ISR [1] ELR []")
}

func TestFsyncSetAfterAPowerCutIsNoEvidence(t *testing.T) {
	m := withPartition(t, 1, 1)
	f := func(want bool, changes ...ResourceConfigs) {
		t.Helper()
		for _, r := range changes {
			m.do(AlterConfigs{[]ResourceConfigs{r}}, OK)
		}
		if i := m.Image(); i.AlwaysFsynced(i.TopicByID(testShard.Topic), i.Broker(1)) != want {
			t.Errorf("want %t", want)
		}
	}
	f(false)
	c := m.registration(1)
	c.Fsyncs = true
	m.register(c, OK)
	f(true)
	f(false, ResourceConfigs{Kind: BrokerResource, Broker: AllBrokers, Configs: map[string]string{"log.flush.interval.messages": "1"}})
	f(false, ResourceConfigs{Kind: TopicResource, Name: "t", Configs: map[string]string{"flush.messages": "1"}})
	m.restart(1, true)
	f(true)
}

func TestLevels(t *testing.T) {
	m := newMembers(t)
	mustRegister(t, m.Client, 1)
	if _, err := m.RaiseLevel(t.Context(), RaiseLevel{LevelAlone}); err != nil {
		t.Fatal(err)
	}
	if i := m.Image(); i.Version != 1 || appendImage(nil, i)[0] != aloneSnapshotVersion {
		t.Error("a single broker wrote what its previous release cannot read")
	}
	install := func(id int32, level Level, want Code) {
		t.Helper()
		c := m.registration(id)
		c.ClusterID, c.LevelMax = m.Image().ClusterID, level
		m.register(c, want)
	}
	install(1, LevelCluster+1, OK)
	install(2, LevelCluster, OK)
	m.do(RaiseLevel{LevelCluster + 1}, ErrUnsupportedLevel)
	install(2, LevelCluster+1, OK)
	m.do(RaiseLevel{LevelCluster + 1}, OK)
	m.do(RaiseLevel{LevelCluster + 1}, OK)
	m.do(RaiseLevel{LevelCluster}, ErrUnsupportedLevel)
	install(2, LevelCluster, ErrUnsupportedLevel)
}

func TestSingleBrokerRaisesItsLevel(t *testing.T) {
	m := newMembers(t)
	mustRegister(t, m.Client, 1)
	for level := LevelCluster; level <= LevelMax; level++ {
		if err := m.Image().Require(level, "x"); !errors.Is(err, ErrLevel) {
			t.Errorf("below level %d: %v", level, err)
		}
		_, err := m.RaiseLevel(t.Context(), RaiseLevel{level})
		err = errors.Join(err, m.machine.Restore(appendImage(nil, m.Image())), m.Image().Require(level, "x"))
		if err != nil || m.Image().clustered {
			t.Errorf("level %d: clustered %v, %v", level, m.Image().clustered, err)
		}
	}
}

func TestReplayStopsAtAnUnsupportedLevel(t *testing.T) {
	for level, stops := range map[Level]bool{LevelMax: false, LevelMax + 1: true} {
		if _, err := ParseCommand(RequireLevel{level}.AppendCommand(nil)); (err != nil) != stops {
			t.Errorf("level %d: got %v", level, err)
		}
	}
}

func TestRaiseToFloorNeedsNoMemberToHaveRegisteredIt(t *testing.T) {
	m := newMembers(t)
	c := m.registration(1)
	c.ClusterID, c.LevelMax = "c", LevelSecurity
	m.register(c, OK)
	m.do(RaiseLevel{LevelFloor}, ErrUnsupportedLevel)

	err := errors.Join(m.RaiseToFloor(t.Context(), "false"), m.machine.Restore(appendImage(nil, m.Image())))
	if err != nil || m.Image().Level != LevelFloor {
		t.Errorf("level %d, %v", m.Image().Level, err)
	}
	m.do(ForceLevel{LevelSecurity}, OK)
	if m.Image().Level != LevelFloor {
		t.Errorf("the level was lowered to %d", m.Image().Level)
	}
}
