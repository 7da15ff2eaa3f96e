package engine

import (
	"testing"

	"millrace/diskio/disktest"
	"millrace/engine/evidence"
	"millrace/engine/ondisk"
)

func TestEvidenceOutlivesOnlyItsOwnUnrecordedRegistration(t *testing.T) {
	const killed, powerCut = disktest.CrashKeep, disktest.CrashTear
	winner, other := [16]byte{1}, [16]byte{2}
	// The directory has recorded epoch 5. After the event, the cluster says that winner has registered with epoch 9.
	f := func(name string, want evidence.Level, event func(*testReplica)) {
		t.Run(name, func(t *testing.T) {
			r := newReplica(t, 1, ShardConfig{})
			r.must(r.s.Registered(5))
			r.Lead(0, 0)
			r.put("a=1")
			r.restart(killed)
			event(r)
			r.restart(killed)
			r.s.AdoptRegistration(9, winner)
			if got := r.s.Evidence(r.id, 9); got != want {
				t.Errorf("evidence %d, want %d", got, want)
			}
		})
	}
	attempt := func(r *testReplica) { r.must(r.s.Registering(5, winner)) }
	laterAttempts := func(count int) func(*testReplica) {
		return func(r *testReplica) {
			attempt(r)
			for range count {
				r.must(r.s.Registering(5, other))
			}
		}
	}
	f("kill", evidence.Intact, attempt)
	f("committed late", evidence.Intact, laterAttempts(evidence.AttemptsMax-1))
	f("too many attempts ago", evidence.Lost, laterAttempts(evidence.AttemptsMax))
	f("twice in a row", evidence.Intact, func(r *testReplica) {
		r.must(r.s.Registering(5, other))
		r.restart(killed)
		r.s.AdoptRegistration(7, other)
		r.must(r.s.Registering(7, winner))
	})
	f("power cut before", evidence.Synced, func(r *testReplica) { r.restart(powerCut); attempt(r) })
	f("power cut after", evidence.Synced, func(r *testReplica) { attempt(r); r.restart(powerCut) })
	f("an earlier clean stop does not count", evidence.Synced, func(r *testReplica) {
		r.must(r.s.Close())
		r.open()
		attempt(r)
		r.restart(powerCut)
	})
	f("registered from another directory", evidence.Lost, func(r *testReplica) { r.must(r.s.Registering(5, other)) })
	f("old copy", evidence.Lost, func(r *testReplica) { r.must(r.s.Registering(7, winner)) })
	f("replaced since", evidence.Lost, func(r *testReplica) { attempt(r); r.must(r.s.Registered(11)) })
	f("shard removed", evidence.Lost, func(r *testReplica) { attempt(r); r.must(r.disk.RemoveAll(r.dir)) })
	f("the run went on without a record", evidence.Lost, func(r *testReplica) {
		attempt(r)
		r.disk.Inject(disktest.Fault{Kind: disktest.KindCreate, Path: ondisk.EvidenceName})
		if r.s.Registered(9) == nil {
			r.t.Error("the fault has not struck")
		}
	})
}
