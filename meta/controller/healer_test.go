package controller

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/meta/config"
)

const replicaBytes = 1e8

// ward is a cluster under a healer. Its copies take one step.
type ward struct {
	testing.TB
	*cluster.Machine
	healer   Healer
	settings config.Healing
	now      time.Duration
	adjust   func(id int32, r *Report)
	frozen   bool           // No copy finishes, although all advance.
	behind   map[int32]bool // These brokers join no ISR.
	stuck    bool           // Their replicas do not advance either.
	cutOff   int32          // No replica outside the ISR can reach this leader.
	records  int            // the commands that have recorded standstills

	moves []Move
	notes string
}

// newWard has a broker for each letter of racks, and a topic of three replicas.
func newWard(t testing.TB, racks string, partitions int32) *ward {
	w := &ward{TB: t, Machine: cluster.NewMachine(), settings: config.Healing{Enabled: true, Delay: 5 * time.Minute}}
	for i, rack := range racks {
		w.start(int32(i+1), strings.TrimSpace(string(rack)))
	}
	w.apply(cluster.CreateTopics{Topics: []cluster.NewTopic{{Name: "t", ID: topicID, Partitions: partitions, ReplicationFactor: 3}}})
	return w
}

func (w *ward) apply(c cluster.Command) {
	if _, err := w.Apply(c.AppendCommand(nil)); err != nil {
		w.Fatal(err)
	}
}

func (w *ward) session(id int32) []cluster.Session {
	return []cluster.Session{w.Image().Broker(id).Session()}
}
func (w *ward) fence(id int32)                  { w.apply(cluster.FenceBrokers{Brokers: w.session(id)}) }
func (w *ward) partitions() []cluster.Partition { return w.Image().TopicByID(topicID).Partitions }

func shard(i int) model.ShardID { return model.ShardID{Topic: topicID, Partition: int32(i)} }

func (w *ward) start(id int32, rack string) {
	c := cluster.RegisterMember{RegisterBroker: cluster.RegisterBroker{ClusterID: "c", NodeID: id, Rack: rack}, LevelMax: cluster.LevelMax, Intact: true}
	if b := w.Image().Broker(id); b != nil {
		c.PreviousEpoch, c.Incarnation[0] = b.Epoch, b.Incarnation[0]+1
	}
	w.apply(c)
	w.apply(cluster.UnfenceBrokers{Brokers: w.session(id)})
}

func (w *ward) assign(i int, replicas ...int32) {
	w.apply(cluster.ReassignPartitions{Reassignments: []cluster.Reassignment{{ID: shard(i), Replicas: replicas}}})
}

// place moves all partitions to the given replicas at once.
func (w *ward) place(replicas ...int32) {
	for i := range w.partitions() {
		w.assign(i, replicas...)
		w.catchUp()
		w.apply(cluster.PreferLeaders{IDs: []model.ShardID{shard(i)}})
		w.catchUp()
		w.catchUp()
	}
}

func (w *ward) survey() Survey {
	survey := Survey{}
	for _, b := range w.Image().Brokers() {
		dir := Directory{Path: "/data", FileSystem: fmt.Sprint(b.NodeID), SpareBytes: 1e12, Replicas: map[string][]Replica{}}
		for i, p := range w.partitions() {
			if slices.Contains(p.ISR, b.NodeID) {
				dir.Replicas["t"] = append(dir.Replicas["t"], Replica{Partition: int32(i), Bytes: replicaBytes})
			} else if slices.Contains(p.Replicas, b.NodeID) {
				dir.Replicas["t"] = append(dir.Replicas["t"], Replica{Partition: int32(i), End: w.end(b.NodeID, p.Leader)})
			}
		}
		report := Report{Dirs: []Directory{dir}}
		if w.adjust != nil {
			w.adjust(b.NodeID, &report)
		}
		if !b.Fenced {
			survey[b.NodeID] = report
		}
	}
	return survey
}

func (w *ward) end(id, leader int32) int64 {
	if (w.behind[id] && w.stuck) || leader == w.cutOff {
		return 1
	}
	return 1 + int64(w.now)
}

// fallBehind takes a running broker out of all ISRs for good.
func (w *ward) fallBehind(id int32) {
	w.behind = map[int32]bool{id: true}
	w.bounce(id)
}

// run lets some time pass, and keeps the moves of that time and the last notes.
func (w *ward) run(span time.Duration) {
	w.moves = nil
	for end := w.now + span; w.now < end; w.now += 5 * time.Second {
		d := w.healer.Review(w.Image(), w.settings, w.now, w.survey)
		command := cluster.Heal{Lost: d.Lost, Filled: d.Filled, Rate: w.settings.Rate}
		for _, m := range d.Moves {
			command.Moves = append(command.Moves, m.HealingMove)
			if m.Replicas != nil && (len(m.Replicas) != len(m.From) || w.racks(m.Replicas) < w.racks(m.From)) {
				w.Fatalf("a move makes things worse: %+v", m)
			}
		}
		w.apply(command)
		if d.Standstills != nil {
			w.apply(*d.Standstills)
			w.records++
		}
		w.moves = append(w.moves, d.Moves...)
		w.notes = strings.Join(d.Status.Notes, " ")
		if !w.frozen {
			w.catchUp()
		}
	}
}

// racks counts the racks of the registered ones among some brokers.
func (w *ward) racks(ids []int32) int {
	return w.Image().RackCount(slices.DeleteFunc(slices.Clone(ids), func(id int32) bool { return w.Image().Broker(id) == nil }))
}

func (w *ward) catchUp() {
	for i, p := range w.partitions() {
		change := cluster.ISRChange{ID: shard(i), PartitionEpoch: p.PartitionEpoch, Leader: p.Leader}
		for _, id := range except(p.Replicas, p.ISR) {
			if w.Image().Live(id) && !w.behind[id] && p.Leader != w.cutOff {
				change.Add = append(change.Add, w.session(id)...)
			}
		}
		if successor := p.Successor(w.Image(), 1); successor != cluster.NoLeader {
			change.Leader = successor
		}
		if change.Add != nil || change.Leader != p.Leader {
			w.apply(cluster.AlterISR{Changes: []cluster.ISRChange{change}})
		}
	}
}

// failOver replaces the healer, and passes the state through a snapshot.
func (w *ward) failOver() {
	var snapshot bytes.Buffer
	w.View().WriteTo(&snapshot)
	install, err := w.Load(snapshot.Bytes())
	if err != nil {
		w.Fatal(err)
	}
	install()
	w.healer = Healer{}
}

func (w *ward) want(span time.Duration, moves int, note string) {
	w.Helper()
	w.run(span)
	if len(w.moves) != moves || !strings.Contains(w.notes, note) {
		w.Fatalf("got %d moves and %q, want %d and %q", len(w.moves), w.notes, moves, note)
	}
}

func TestHealerReplacesAfterTheDelayAndRefillsAfterAReturn(t *testing.T) {
	w := newWard(t, "abcab", 12)
	w.fence(4)
	w.want(4*time.Minute, 0, "replace the replicas of node 4 in 1m5s")
	w.want(2*time.Minute, 6, "node 4 have been replaced")
	w.start(4, "a")
	w.want(time.Minute, 0, "It will plan moves in 5s")
	w.want(time.Hour, 6, "")
}

func TestHealerReplacesWhatCannotFollowAndNotWhatIsSlow(t *testing.T) {
	w := newWard(t, "abcab", 12)
	w.fallBehind(4)
	w.want(time.Hour, 0, "")
	if w.records > 0 {
		t.Errorf("a slow broker has caused %d commands", w.records)
	}

	w.stuck = true
	w.want(4*time.Minute, 0, "Replicas of node 4 that do not advance: 6")
	w.want(2*time.Minute, 6, "")
	if held := takeCensus(w.Image()).replicas[4]; held > 0 {
		t.Errorf("node 4 still has %d replicas", held)
	}
}

func TestHealerCancelsAThrottledCopyOnlyIfItStandsStill(t *testing.T) {
	w := newWard(t, "     ", 2)
	w.settings.Rate = 50e6
	w.place(2, 3, 4)
	w.behind = map[int32]bool{1: true}
	w.fence(4)
	w.want(time.Hour, 2, "It is replacing")

	w.stuck = true
	w.want(10*time.Minute, 2, "node 4 have been replaced")
	if held := takeCensus(w.Image()).replicas; held[5] != 2 {
		t.Errorf("the replicas by node are %v after %+v", held, w.moves)
	}
}

func TestHealerHoldsNoUnobservedTimeAgainstARunningBroker(t *testing.T) {
	w := newWard(t, "abcab", 12)
	w.settings.Enabled = false
	w.fallBehind(4)
	w.run(time.Hour)

	w.settings.Enabled = true
	w.stuck = true
	w.want(4*time.Minute, 0, "do not advance")
}

func TestHealerReplacesOneOfTwoFailedReplicasIfOnlyOneRackIsFree(t *testing.T) {
	w := newWard(t, "abcda", 1)
	w.assign(0, 1, 2, 3)
	w.run(time.Minute)
	w.fallBehind(2)
	w.fallBehind(3)
	w.behind[2] = true
	w.adjust = func(id int32, r *Report) { r.Dirs[0].Failed = w.behind[id] }
	w.want(time.Hour, 1, "or only in fewer racks: 1")
}

func TestHealerDelayOutlastsControllersAndACrashLoop(t *testing.T) {
	f := func(name string, minutes int, everyMinute func(*ward)) {
		t.Helper()
		w := newWard(t, "abcab", 12)
		w.behind = map[int32]bool{4: true}
		w.fence(4)
		for minute := 1; minute <= minutes; minute++ {
			w.run(time.Minute)
			held := takeCensus(w.Image()).replicas[4]
			if (minute <= 5 && held < 6) || (minute == minutes && held > 0) {
				t.Errorf("%s: node 4 has %d replicas after %d minutes", name, held, minute)
			}
			everyMinute(w)
		}
		if w.records > 6*minutes {
			t.Errorf("%s: %d commands have recorded the standstill", name, w.records)
		}
	}
	crash := func(w *ward) {
		w.start(4, "a")
		w.run(20 * time.Second)
		w.fence(4)
	}
	f("new controllers", 7, (*ward).failOver)
	f("a crash loop", 8, crash)
	f("both", 10, func(w *ward) {
		w.failOver()
		w.run(5 * time.Second)
		crash(w)
	})
}

func TestHealerAvoidsADiskThatTakesNoCopy(t *testing.T) {
	f := func(reason string, adjust func(id int32, r *Report)) {
		t.Helper()
		w := newWard(t, "     ", 12)
		w.stuck = true
		w.place(2, 3, 4)
		w.behind = map[int32]bool{1: true}
		w.fence(4)
		w.run(5*time.Minute + 10*time.Second)
		w.adjust = adjust
		w.run(10 * time.Minute)

		cancelled := slices.ContainsFunc(w.moves, func(m Move) bool { return m.Replicas == nil && strings.Contains(m.Reason, reason) })
		if held := takeCensus(w.Image()).replicas; !cancelled || held[5] != 12 {
			t.Errorf("got %v after %+v, want a cancellation because of %q", held, w.moves, reason)
		}
	}
	f("node 1 does not advance", nil)
	f("/data of node 1 takes no writes", func(id int32, r *Report) { r.Dirs[0].Failed = id == 1 })
}

// bounce takes running brokers out of all ISRs.
func (w *ward) bounce(ids ...int32) {
	for _, id := range ids {
		w.fence(id)
		w.apply(cluster.UnfenceBrokers{Brokers: w.session(id)})
	}
}

func TestHealerNamesALeaderThatSeveralNodesCannotFollow(t *testing.T) {
	const advice = "`millrace cluster maintenance begin 1`"
	f := func(name string, moves int, fail func(*ward)) {
		t.Helper()
		w := newWard(t, "      ", 1)
		w.place(1, 2, 3)
		w.cutOff = 1
		fail(w)
		w.want(5*time.Hour, moves, advice)
		for _, wrong := range []string{"avoids", "Add a node", "replac"} {
			if strings.Contains(w.notes, wrong) {
				t.Errorf("%s: the status is %q", name, w.notes)
			}
		}

		w.apply(cluster.SetMaintenance{NodeID: 1, On: true})
		w.want(time.Hour, 0, "")
		if p := w.partitions()[0]; len(p.ISR) != 3 || p.Reassigning() || strings.Contains(w.notes, "follow") {
			t.Errorf("%s: after the handover, the partition is %+v and the status %q", name, p, w.notes)
		}
	}
	f("a follower and its replacement", 1, func(w *ward) { w.bounce(3) })
	f("two replacements of a lost node", 3, func(w *ward) { w.fence(3) }) // The first is begun and cancelled.
}

func TestHealerGivesFollowersTimeToFollowANewLeader(t *testing.T) {
	w := newWard(t, "      ", 1)
	w.place(1, 2, 3, 4)
	w.cutOff = 1
	w.bounce(3, 4)
	w.want(time.Hour, 0, "Nodes [3 4] cannot follow node 1")

	w.behind = map[int32]bool{4: true}
	w.stuck = true
	w.apply(cluster.SetMaintenance{NodeID: 1, On: true})
	w.want(4*time.Minute, 0, "Replicas of node 4 that do not advance: 1")
	w.want(2*time.Minute, 1, "")
}

func TestHealerBlamesNoLeaderForFullDisks(t *testing.T) {
	w := newWard(t, "     ", 1)
	w.place(1, 2, 3)
	w.behind = map[int32]bool{2: true, 3: true}
	w.stuck = true
	w.adjust = func(id int32, r *Report) {
		if w.behind[id] {
			r.Dirs[0].SpareBytes = -1
		}
	}
	w.bounce(2, 3)
	w.want(time.Hour, 1, "")
}

func TestHealerRefillsARunningNodeOnceItsDiskHasRoom(t *testing.T) {
	f := func(name string, fault func(*Directory), meanwhile func(*ward), moves int) {
		t.Helper()
		w := newWard(t, "abcab", 12)
		w.adjust = func(id int32, r *Report) {
			if id == 4 {
				fault(&r.Dirs[0])
			}
		}
		w.fallBehind(4)
		w.stuck = true
		w.want(time.Hour, 6, "")
		meanwhile(w)

		w.adjust, w.behind = nil, nil
		if w.run(time.Hour); len(w.moves) != moves || w.notes != "" {
			t.Errorf("%s: got %d moves and %q, want %d", name, len(w.moves), w.notes, moves)
		}
		if recorded := w.Image().Standstills.List; len(recorded) > 0 {
			t.Errorf("%s: the cluster state keeps %+v", name, recorded)
		}
	}
	full := func(d *Directory) { d.SpareBytes = -1 }
	f("a full disk", full, func(*ward) {}, 6)
	f("a failed disk", func(d *Directory) { d.Failed = true }, func(*ward) {}, 6)
	f("a new controller", full, (*ward).failOver, 6)
	f("room for a part", full, func(w *ward) {
		w.behind = nil
		w.adjust = func(id int32, r *Report) { r.Dirs[0].SpareBytes = 4 * replicaBytes }
		w.want(time.Hour, 0, "It will fill node 4 again once")
	}, 6)
	f("a disk that fails under load", full, func(w *ward) {
		w.adjust = func(id int32, r *Report) { r.Dirs[0].Failed = id == 4 && len(r.Dirs[0].Replicas) > 0 }
		w.want(time.Hour, 2*incomingBytesMax/moveBytesMax, "") // They are begun and cancelled.
	}, 0)
	f("an operator's move to the node", full, func(w *ward) {
		w.assign(0, 4, 2, 3)
		w.run(time.Minute)
	}, 0)
}

func TestHealerReplacesTheReplicasOfAnUnregisteredNode(t *testing.T) {
	f := func(racks string, gone []int32, moves int, note string) {
		t.Helper()
		w := newWard(t, racks, 4)
		w.place(1, 2, 3)
		for _, id := range gone {
			w.fence(id)
			w.apply(cluster.UnregisterBroker{NodeID: id})
		}
		w.want(time.Minute, moves, note)
		if held := takeCensus(w.Image()).replicas[3]; (held == 0) != (moves > 0) {
			t.Errorf("racks %q: node 3 has %d replicas after %+v", racks, held, w.moves)
		}
	}
	f("abcac", []int32{3}, 4, "")
	f("abbb", []int32{3}, 4, "")
	f("     ", []int32{2, 3}, 4, "")
	f("   ", []int32{3}, 0, "Replicas of node 3 that no other node can take")
	f("    ", []int32{2, 3}, 0, "Replicas of node 2 that no other node can take")
}

func TestHealerReplacesTheOnlyNodeOfARackWhereAnotherRackIsFree(t *testing.T) {
	w := newWard(t, "abcde", 10)
	w.fence(4)
	w.want(time.Hour, 6, "node 4 have been replaced")
}

func TestHealerGivesNothingToANodeWithoutARack(t *testing.T) {
	w := newWard(t, "aabb", 24)
	w.start(5, "")
	w.want(time.Hour, 0, "once node 5 has a broker.rack")

	w.fence(4)
	w.run(time.Hour)
	if held := takeCensus(w.Image()).replicas; held[4]+held[5] > 0 {
		t.Errorf("the replicas by node are %v", held)
	}
}

func TestHealerMovesManySmallPartitionsAtOnce(t *testing.T) {
	f := func(rate int64, moves int) {
		t.Helper()
		w := newWard(t, "abcab", 1000)
		w.settings.Rate = rate
		w.adjust = func(_ int32, r *Report) {
			for i := range r.Dirs[0].Replicas["t"] {
				r.Dirs[0].Replicas["t"][i].Bytes = 0
			}
		}
		w.fence(4)
		w.want(5*time.Minute+5*time.Second, moves, "")
	}
	f(0, incomingBytesMax/moveBytesMin)
	f(1e6, incomingBytesMax/moveBytesMax)
}

func TestHealerWaits(t *testing.T) {
	f := func(note string, adjust func(id int32, r *Report)) {
		t.Helper()
		w := newWard(t, "abcab", 12)
		w.adjust = adjust
		w.fence(4)
		w.want(time.Hour, 0, note)
	}
	f("nodes 1 and 2 run different releases", func(id int32, r *Report) { r.Version = fmt.Sprint(id) })
	f("/data of node 1 lacks 121 MB", func(_ int32, r *Report) { r.Dirs[0].SpareBytes = 6 * replicaBytes })
	f("node 1 has memory for", func(_ int32, r *Report) { r.PartitionLimit = 1 })
	f("only in fewer racks: 6", func(id int32, r *Report) { r.Dirs[0].Cordoned = id == 1 })
	f("damaged or being reassigned: 6", func(_ int32, r *Report) {
		for i := range r.Dirs[0].Replicas["t"] {
			r.Dirs[0].Replicas["t"][i].Damaged = true
		}
	})
}

func TestHealerTakesTheLeastRedundantFirstAndLeavesTheOffline(t *testing.T) {
	w := newWard(t, "abcab", 12)
	w.assign(10, 4)
	w.assign(11, 4, 3)
	w.run(time.Minute)
	w.fence(4)
	w.run(time.Hour)
	if w.moves[0].ID != shard(11) || !slices.Equal(w.partitions()[10].Replicas, []int32{4}) {
		t.Errorf("the first move is %+v, and the offline partition %+v", w.moves[0], w.partitions()[10])
	}

	w.start(6, "c")
	w.want(time.Hour, 5, "while they are offline: 1")
}

func TestHealerCancels(t *testing.T) {
	f := func(reason string, change func(*ward)) {
		t.Helper()
		w := newWard(t, "abcab", 12)
		w.frozen = true
		w.start(6, "c")
		w.want(time.Hour, incomingBytesMax/moveBytesMax, "filling node 6")
		w.failOver()
		change(w)
		w.want(time.Hour, incomingBytesMax/moveBytesMax, "")
		if m := w.moves[0]; m.Replicas != nil || !strings.Contains(m.Reason, reason) || takeCensus(w.Image()).replicas[6] > 0 {
			t.Errorf("got %+v, want a cancellation because of %q", m, reason)
		}
	}
	f("is off", func(w *ward) { w.settings.Enabled = false })
	f("node 6 is gone", func(w *ward) { w.fence(6) })
	f("filling up", func(w *ward) { w.adjust = func(_ int32, r *Report) { r.Dirs[0].SpareBytes = replicaBytes } })
}

func TestHealerGivesUpNoLiveReplicaBesideALostOne(t *testing.T) {
	w := newWard(t, "   ", 12)
	w.frozen = true
	w.start(4, "")
	w.run(time.Hour)
	lost := except(w.moves[0].Replicas, []int32{4})[0]
	w.fence(lost)
	w.run(time.Hour)
	for _, p := range w.partitions() {
		if p.Reassigning() && slices.Contains(p.Target(), lost) {
			t.Errorf("a move from %v to %v keeps node %d", p.Replicas, p.Target(), lost)
		}
	}
}

func TestHealerKeepsWhatAnOperatorHasAssigned(t *testing.T) {
	w := newWard(t, "aab", 12)
	w.assign(0, 1, 2, 3)
	w.failOver()
	w.start(4, "c")
	w.want(time.Hour, 11, "an operator has assigned them: 1")

	// A balance by load may give a new broker a single large partition.
	w.start(5, "c")
	w.assign(0, 1, 5, 3)
	w.want(time.Hour, 0, "")
}

func TestHealerSpreadsWhatAPlannerHasAssigned(t *testing.T) {
	w := newWard(t, "aab", 1)
	w.apply(cluster.DeleteTopics{IDs: []model.TopicID{topicID}})
	topic := cluster.NewTopic{Name: "t", ID: topicID, Partitions: 2, ReplicationFactor: 3}
	w.apply(cluster.CreateTopics{Topics: []cluster.NewTopic{topic}}.Avoiding(w.Image(), nil))
	w.apply(cluster.CreatePartitions{Topics: []cluster.NewPartitions{{Topic: "t", Count: 5}}}.Avoiding(w.Image(), nil))

	w.assign(0, 1, 2, 3)
	for i := range 2 {
		w.apply(cluster.ReassignPartitions{Reassignments: []cluster.Reassignment{{ID: shard(i), Replicas: []int32{3, 2, 1}}}, Planned: true})
	}
	w.start(4, "c")
	w.want(time.Hour, 4, "an operator has assigned them: 1")

	w.apply(cluster.Unpin{Topic: topicID})
	w.want(time.Hour, 1, "")
}

func TestHealerComesToRestAfterAnyHistory(t *testing.T) {
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		racks := []string{"abcab", "aab", "    ", "aabbccd"}[seed%4]
		w := newWard(t, racks, 1+random.Int32N(30))
		for range 20 {
			brokers := w.Image().Brokers()
			b := brokers[random.IntN(len(brokers))]
			switch random.IntN(8) {
			case 0:
				w.start(int32(len(brokers)+1), b.Rack)
			case 1:
				w.fence(b.NodeID)
			case 2:
				w.failOver()
			case 3:
				w.apply(cluster.SetMaintenance{NodeID: b.NodeID, On: random.IntN(3) == 0})
			default:
				w.start(b.NodeID, b.Rack)
			}
			w.frozen = random.IntN(3) == 0
			w.run(time.Duration(random.IntN(400)) * time.Second)
		}

		w.frozen = false
		w.run(30 * time.Minute)
		w.failOver()
		if w.run(10 * time.Minute); len(w.moves) > 0 {
			t.Fatalf("seed %d still moves: %+v", seed, w.moves)
		}
	}
}

// BenchmarkHealerPlan plans for 100,000 partitions on 30 brokers.
func BenchmarkHealerPlan(b *testing.B) {
	for _, name := range []string{"replace", "fill"} {
		b.Run(name, func(b *testing.B) {
			w := newWard(b, strings.Repeat("abc", 10), 100_000)
			if name == "fill" {
				w.start(31, "a")
			} else {
				w.fence(4)
				w.apply(cluster.Heal{Lost: w.session(4)})
			}
			survey := w.survey()

			for b.Loop() {
				var h Healer
				h.observe(w.Image(), 0)
				if d := h.Review(w.Image(), w.settings, time.Hour, func() Survey { return survey }); d.Status.Queued < 9000 {
					b.Fatalf("the plan is incomplete: %+v", d.Status)
				}
			}
		})
	}
}
