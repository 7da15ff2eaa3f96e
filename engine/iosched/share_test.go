package iosched

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// Each bound holds for every span of time, so each test keeps a running excess that never falls below zero.

// The classes ask for pieces of different sizes, and each has times in which it asks for nothing.
func TestBackgroundGetsItsShareOfAnyMixAndNoMore(t *testing.T) {
	const price = backgroundShare - 1 // the bytes of Writeback for one of Background
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		largest := [classes]int64{4 << 10 << random.IntN(10), 4 << 10 << random.IntN(10)}
		q := New[Class](piece, 32*piece)
		var now time.Duration
		var running []Ticket
		var depth, waiting [classes]int
		var excess, overtaken int64

		for step := range 3000 {
			if step%500 == 0 {
				depth = [classes]int{random.IntN(8), random.IntN(8)}
			}
			for class := range classes {
				for ; waiting[class] < depth[class]; waiting[class]++ {
					q.Add(class, 1+random.Int64N(largest[class]), class)
				}
			}

			class, ticket, ok := q.Next(now, seed%2 == 0 /* relaxed */)
			if !ok {
				if len(running) == 0 && waiting != [classes]int{} {
					t.Fatalf("seed %d: the disk idles while %v requests wait", seed, waiting)
				}
				if len(running) > 0 {
					now += time.Duration(running[0].bytes * 4) // 250 MB/s
					q.End(now, running[0])
					running = running[1:]
				}
				continue
			}

			switch contested := waiting[Writeback] > 0 && waiting[Background] > 0; {
			case !contested:
				overtaken = 0
			case class == Background:
				excess += price * ticket.bytes
				overtaken = 0
			default:
				overtaken += ticket.bytes
			}
			if class == Writeback {
				excess = max(excess-ticket.bytes, 0)
			}
			running = append(running, ticket)
			waiting[class]--

			if excess > price*largest[Background] {
				t.Fatalf("seed %d: with pieces of up to %v, background work is %d bytes beyond its share", seed, largest, excess/price)
			}
			if overtaken > price*largest[Background]+largest[Writeback] {
				t.Fatalf("seed %d: with pieces of up to %v, %d bytes have overtaken background work", seed, largest, overtaken)
			}
		}
	}
}

// The jobs take steps of different lengths, and now and then have nothing to do.
func TestPacedJobsOfAnyMixNeverExceedTheirPartOfTheTime(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		next := make([]time.Duration, 1+random.IntN(4))
		stepsMax := restMax / paceFactor >> random.IntN(10) // of all jobs together; what is longer counts as a stall
		var p Pace
		var last, excess time.Duration

		for range 2000 {
			now := slices.Min(next)
			job := slices.Index(next, now)
			step := time.Duration(random.Int64N(int64(stepsMax) / int64(len(next)+1)))
			next[job] += step + p.Step(now, now+step)
			if random.IntN(200) == 0 {
				next[job] += time.Second
			}

			excess = max(excess-(now-last), 0) + paceFactor*step
			last = now
			if excess > paceFactor*stepsMax+restMin {
				t.Fatalf("seed %d: %d jobs whose steps sum to at most %v owe a rest of %v", seed, len(next), stepsMax, excess)
			}
		}
	}
}
