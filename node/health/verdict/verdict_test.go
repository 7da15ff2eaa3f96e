package verdict

import (
	"fmt"
	"testing"
	"time"

	"millrace/node/replica"
)

func TestDiskIsEvacuatedOnlyByContrastAndReturnsAfterItsProbation(t *testing.T) {
	const s = time.Second
	d := Disk{Stall: replica.Stall(3 * s)}
	two, one := []Peer{{NodeID: 2, DisksHealthy: true}, {NodeID: 3, DisksHealthy: true}}, []Peer{{NodeID: 2, DisksHealthy: true}, {NodeID: 3}}
	f := func(now, delay time.Duration, busy bool, peers []Peer, want string) {
		t.Helper()
		d.Observe(now, Sample{Write: Work{Delay: delay}, Fast: busy})
		healthy := d.Compare(peers)
		if got := fmt.Sprint(d.Stalled, d.Evacuated, d.Healthy(now), healthy); got != want {
			t.Errorf("at %v: stalled, evacuated, healthy and the alternatives are %s, want %s", now, got, want)
		}
	}
	f(10*s, s, false, two, "false false true []")
	f(12*s, 3*s, false, two, "false false false []")
	f(13*s, 4*s, true, two, "false false false []")
	f(14*s, 5*s, false, one, "true false false []")
	f(15*s, 6*s, false, two, "true true false [2 3]")
	f(23*s, 0, false, two, "false true false []")
	f(23*s, 2*s, false, two, "false true false []")
	f(31*s, 0, false, two, "false true false []")
	f(32*s, 0, false, two, "false false true []")

	f(42*s, 2*s, false, two, "false false false []")
	f(46*s, 2*s, false, two, "false false false []")
	f(48*s, 2*s, false, two, "true true false [2 3]")
}

func TestScriptedDiskStaysSuspectBetweenSlowOperations(t *testing.T) {
	const ms = time.Millisecond
	d := Disk{Stall: replica.Stall(3000 * ms)}
	f := func(now, delay, probing time.Duration, want bool) {
		t.Helper()
		d.Observe(now, Sample{Write: Work{Delay: delay}})
		if got := d.Suspect(now, probing); got != want {
			t.Errorf("at %v, with a delay of %v and a probe of %v: suspect is %t", now, delay, probing, got)
		}
	}
	f(10_000*ms, 1000*ms, 0, false)
	f(10_500*ms, 1500*ms, 0, true)
	f(11_000*ms, 0, 0, true)
	f(12_000*ms, 1000*ms, 0, true)
	f(12_500*ms, 0, 0, false)
	f(13_000*ms, 100*ms, 100*ms, false)
	f(13_400*ms, 500*ms, 500*ms, true)
}

func TestScriptedDiskIsProbedOnlyIfNothingElseShowsItsState(t *testing.T) {
	var d Disk
	f := func(when string, appendedBytes int64, heldUp, want bool) {
		t.Helper()
		if got := d.NeedsProbe(appendedBytes, heldUp); got != want {
			t.Errorf("%s: the need for a probe is %t", when, got)
		}
	}
	f("idle", 0, false, false)
	f("held up, but appending", 100, true, false)
	f("held up and idle", 100, true, true)
	d.Evacuated = true
	f("evacuated", 100, false, true)
}

func TestBetterConnected(t *testing.T) {
	f := func(want string, reaches []int32, peers ...Peer) {
		t.Helper()
		if got := fmt.Sprint(BetterConnected(reaches, peers)); got != want {
			t.Errorf("reaching %v of %+v: %s, want %s", reaches, peers, got, want)
		}
	}
	peer := func(id int32, healthy bool, reaches ...int32) Peer {
		return Peer{NodeID: id, DisksHealthy: healthy, Reaches: reaches}
	}
	two, three := peer(2, true, 3), peer(3, true, 2)
	f("[2 3]", nil, two, three)
	f("[]", []int32{2}, two, three)
	f("[]", nil, two, peer(3, false, 2))
	f("[]", nil, peer(2, true), peer(3, true))
	f("[]", nil, two)
}

func TestSkewBlamesTheMinority(t *testing.T) {
	f := func(want time.Duration, ahead ...time.Duration) {
		t.Helper()
		if got := Skew(ahead); got != want {
			t.Errorf("%v: %v, want %v", ahead, got, want)
		}
	}
	f(0)
	f(0, time.Second, -time.Second)
	f(0, 2*time.Hour, 0)
	f(-2*time.Hour, -2*time.Hour, -2*time.Hour)
	f(time.Minute, time.Minute)
}
