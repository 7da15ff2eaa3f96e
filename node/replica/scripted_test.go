package replica

import (
	"slices"
	"testing"

	"millrace/meta/cluster"
)

// These histories are too rare to leave to chance. TestRulesAreNeeded runs them too.

func (w *world) reassignTo(replicas ...int32) {
	w.commit(cluster.ReassignPartitions{Reassignments: []cluster.Reassignment{{ID: shard, Replicas: replicas}}})
}

// withNewcomer has node 1 lead alone, with node 2 at its log end and about to be proposed for the ISR.
func withNewcomer() (*world, *node) {
	w := calmWorld(false, 1, 1)
	n := w.node(1)
	w.reassignTo(1, 2, 3)
	n.catchUp()
	n.leader.Pull(n.image, w.node(2).session, Pull{Number: 1, LastEpoch: -1}, w.now)
	return w, n
}

// The commit follows each reading of the log's offsets in turn.
func TestScriptedCommitWhileAFollowerJoins(t *testing.T) {
	for turn, readings := 1, 1; turn <= readings; turn++ {
		w, n := withNewcomer()
		readings = 0
		n.log.race = func() {
			if readings++; readings == turn {
				n.produce()
			}
		}
		if change := n.leader.Review(n.image, w.now); change != nil && n.log.high > 0 {
			t.Errorf("an empty follower at high watermark %d, after reading %d: %+v", n.log.high, turn, change)
		}
	}
}

func TestScriptedSecondFollowerJoinsDuringAProposal(t *testing.T) {
	w, n := withNewcomer()
	n.leader.Review(n.image, w.now)
	n.leader.Disconnect(2)
	n.leader.Pull(n.image, w.node(3).session, Pull{Number: 1, LastEpoch: -1}, w.now)
	n.leader.Review(n.image, w.now)
	n.produce()
	n.leader.Pull(n.image, w.node(3).session, Pull{Number: 2, Next: 1}, w.now)
	if n.log.high > 0 {
		t.Error("committed without node 2, which may be in the ISR by now")
	}
}

// The simulated faults cannot produce either log, but a restored backup can produce both.
func TestScriptedForeignLogStartsOver(t *testing.T) {
	w, n := withNewcomer()
	emptyAt := func(offset int64) {
		t.Helper()
		pull := Pull{Number: 2, Next: offset, LastEpoch: -1, Marks: Marks{LogStart: offset}}
		if a, _ := n.leader.Pull(w.image(), w.image().Broker(2).Session(), pull, w.now); a.Kind != Restart {
			t.Errorf("a log that begins at %d: %+v", offset, a)
		}
	}
	n.produce()
	emptyAt(9)
	restart := registration(2, 2)
	restart.PreviousEpoch = w.node(2).session.Epoch
	w.commit(restart)
	emptyAt(1)
}

func TestScriptedMissedRemovalRevivesNoKey(t *testing.T) {
	w := calmWorld(true, 1, 1, 2)
	log := w.node(1).log
	log.submit(&record{key: 1, storedBy: 1})
	w.await("equal logs", w.converged)
	w.node(2).kill()
	w.node(2).downUntil = never
	w.reassignTo(1)
	w.step()
	log.submit(&record{key: 1, tombstone: true, storedBy: 1})
	log.submit(&record{key: 2, storedBy: 1})
	w.step()
	log.compact()
	log.purged = 0 // as in data of a release that did not record it
	w.reassignTo(1, 2)
	w.heal()
	w.await("equal logs", w.converged)
	w.checkDeletedKeys()
}

// withOldBackup has node 3 keep a backup with a key whose tombstone all three replicas have removed since.
func withOldBackup() *world {
	w := calmWorld(true, 1, 1, 2, 3)
	log := w.node(1).log
	log.submit(&record{key: 1, storedBy: 1})
	w.await("equal logs", w.converged)
	w.node(3).backup = w.node(3).log.backup()
	log.submit(&record{key: 1, tombstone: true, storedBy: 1})
	log.submit(&record{key: 2, storedBy: 1})
	w.await("the tombstone is gone", func() bool {
		records := 0
		for _, n := range w.nodes {
			n.log.compact()
			records += len(n.log.records)
		}
		return w.converged() && records == len(w.nodes)
	})
	return w
}

func TestScriptedOldBackupRevivesNoKey(t *testing.T) {
	w := withOldBackup()
	w.node(3).replaceDisk()
	w.heal()
	w.await("equal logs", w.converged)
	w.checkDeletedKeys()
}

func TestScriptedOldBackupMeetsALeaderThatCopiedItsLog(t *testing.T) {
	w := withOldBackup()
	w.node(2).replaceDisk()
	w.heal()
	w.await("equal logs", w.converged)
	w.node(3).replaceDisk()
	w.node(1).kill()
	w.node(1).downUntil, w.node(3).downUntil = never, never
	w.await("the copy leads", w.node(2).leads)
	w.heal()
	w.await("equal logs", w.converged)
	w.checkDeletedKeys()
}

func TestScriptedReplicaThatWasAwayKeepsItsLog(t *testing.T) {
	w := withOldBackup()
	away, log := w.node(3), w.node(1).log
	kept := away.log.records[0]
	away.kill()
	away.downUntil = never
	log.submit(&record{key: kept.key, tombstone: true, storedBy: 1})
	log.submit(&record{key: 3, storedBy: 1})
	w.await("a commit", func() bool { return log.high == log.end })
	log.compact()
	w.heal()
	w.await("equal logs", w.converged)
	w.checkDeletedKeys()
	if !slices.Contains(away.log.records, kept) {
		t.Errorf("it started over: %v", away.log)
	}
}

func TestScriptedMinISRRisesDuringAHandover(t *testing.T) {
	w := calmWorldAt(cluster.LevelKeepRedundancy-1, false, 1, 1, 2, 3) // Later levels would not begin this handover.
	n, r := w.node(1), &record{}
	w.commit(cluster.FenceBrokers{Brokers: []cluster.Session{w.node(3).session}})
	w.reassignTo(2, 3)
	n.catchUp()
	w.commit(w.minISRChange(2))
	n.catchUp()
	n.log.submit(r)
	w.step()
	if w.partition().Leader != 2 || r.acked {
		t.Errorf("leader %d; the record that only the old one has is acknowledged: %t", w.partition().Leader, r.acked)
	}
}

func TestScriptedDuplicateAnswer(t *testing.T) {
	var f Follower
	a := Answer{Number: f.Pull(&listLog{}, 1, 0, -1).Number}
	if !f.Accept(a) || f.Accept(a) {
		t.Error("records are not accepted exactly once")
	}
}

func TestScriptedUncleanElectionBelowCompaction(t *testing.T) {
	w := calmWorld(true, 1, 1, 2)
	w.unclean = true
	old, first := w.node(1), &record{storedBy: 1}
	old.log.submit(first)
	w.await("equal logs", w.converged)
	w.node(2).kill()
	w.node(2).downUntil = never
	old.log.submit(&record{storedBy: 1})
	w.await("a commit", func() bool { return old.log.high == 2 })
	old.log.compact()
	old.kill()
	old.downUntil, w.node(2).downUntil = never, 0
	w.await("an unclean election", w.node(2).leads)
	w.heal()
	w.await("equal logs", w.converged)
	if !slices.Contains(old.log.records, first) {
		t.Errorf("the old leader has %v, the new one %v", old.log, w.node(2).log)
	}
}
