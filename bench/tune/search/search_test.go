package search

import (
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

var errOver = errors.New("the time is over")

// model is a lab whose figures scatter and drift, and whose host stalls in one trial of 25.
type model struct {
	truth  func(Candidate, float64) Figures
	random *rand.Rand
	left   int
	drift  float64
}

func newModel(seed uint64, trials int, truth func(Candidate, float64) Figures) *model {
	return &model{truth: truth, random: rand.New(rand.NewPCG(seed, 1)), left: trials}
}

func (m *model) TrialsLeft() int { return m.left }

func (m *model) Measure(t Trial) (Figures, error) {
	if m.left == 0 {
		return Figures{}, errOver
	}
	m.left--

	m.drift = 0.9*m.drift + 0.03*m.random.NormFloat64()
	slowness := math.Exp(m.drift + 0.06*m.random.NormFloat64())
	f := m.truth(t.Candidate, t.Rate)
	slowed := m.truth(t.Candidate, t.Rate*slowness)
	f.CPUMicros *= slowness
	f.Carried = slowed.Carried
	f.P99Ms = slowed.P99Ms + 3*m.random.ExpFloat64()
	if m.random.IntN(25) == 0 {
		f.P99Ms += 150
	}
	return f, nil
}

// cluster models four producers on three brokers with two CPUs, which pay for each request, batch, fetch and byte.
func cluster(c Candidate, rate float64) Figures {
	const recordBytes = 250
	rounds := 4 * 1000 / float64(c.LingerMs+2)
	perBatch := min(max(rate/rounds/float64(c.Partitions), 1), float64(c.BatchBytes)/recordBytes)
	fetches := rounds
	if c.FetchMinBytes > 1 {
		fetches = min(rounds, 1000/float64(c.FetchWaitMs))
	}

	packed := map[string]float64{"none": 1, "snappy": 0.33, "lz4": 0.3, "zstd": 0.2}[c.Codec]
	produced := recordBytes * (packed + (1-packed)/perBatch)

	cpu := (40_000+500*rounds+200*fetches)/rate + 30/perBatch + produced/100 + 0.5/packed
	busy := cpu * rate / 2e6
	return Figures{Carried: busy < 1, P99Ms: float64(c.WaitMs()) + 6/max(1-busy, 0.01) + 1000*max(busy-1, 0), CPUMicros: cpu,
		ProducedBytes: produced, StoredBytes: produced, FetchedBytes: produced, MeanBatchBytes: perBatch * recordBytes}
}

func problem(goal Goal) Problem {
	return Problem{Goal: goal, BoundMs: 100, Rate: 10_000, Brokers: 3, Consumers: 2, Start: Candidate{Partitions: 96, LingerMs: 5,
		BatchBytes: 16 << 10, Codec: "lz4", FetchMinBytes: 1, FetchWaitMs: 500, PartitionFetchBytes: 1 << 20}}
}

// expect runs a search with 200 seeds. None may overrun its trials, and the given percentage must be good.
func expect(t *testing.T, percent int, p Problem, trials int, truth func(Candidate, float64) Figures, good func(Result) bool) {
	t.Helper()
	const seeds = 200
	var bad []uint64
	for seed := range uint64(seeds) {
		r, err := Run(p, newModel(seed, trials, truth))
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		if !good(r) {
			bad = append(bad, seed)
			t.Logf("seed %d: %s, %+v; rates %.0f and %.0f", seed, r.Outcome, r.Best, r.StartRate, r.BestRate)
		}
	}
	t.Logf("%d of %d searches of %d trials are good", seeds-len(bad), seeds, trials)
	if 100*(seeds-len(bad)) < percent*seeds {
		t.Errorf("want %d %%; the first bad seed is %d", percent, bad[0])
	}
}

// furthest returns the result with another partition count if that is confirmed, and otherwise the one without.
func furthest(r Result) Alternative {
	if r.Repartitioned != nil && r.Repartitioned.Outcome == Confirmed {
		return *r.Repartitioned
	}
	return Alternative{Outcome: r.Outcome, Best: r.Best, Pairs: r.Pairs}
}

func TestFindsTheGainInFewTrials(t *testing.T) {
	p := problem(Cost)
	f := func(trials int, gain float64) {
		t.Helper()
		expect(t, 95, p, trials, cluster, func(r Result) bool {
			best := cluster(furthest(r).Best, p.Rate)
			return r.Outcome == Confirmed && best.Holds(p.BoundMs) && cluster(p.Start, p.Rate).CPUMicros >= gain*best.CPUMicros
		})
	}
	f(TrialsMin, 1.8)
	f(22, 2.5)
	f(60, 5)
}

func TestTheBestWithTodaysPartitionsComesFirst(t *testing.T) {
	p := problem(Cost)
	expect(t, 95, p, 60, cluster, func(r Result) bool {
		other := r.Repartitioned
		return r.Outcome == Confirmed && other != nil && other.Outcome == Confirmed && other.Best.Partitions < p.Start.Partitions &&
			other.Pairs[0].Start.Candidate == r.Best
	})
	for _, goal := range []Goal{Cost, CPU, Throughput} {
		expect(t, 100, problem(goal), 60, cluster, func(r Result) bool { return r.Best.Partitions == p.Start.Partitions })
	}
}

func TestOnlyFewerPartitionsHoldTheBound(t *testing.T) {
	p := problem(Cost)
	truth := func(c Candidate, rate float64) Figures {
		f := cluster(c, rate)
		f.P99Ms += 200 * float64(c.Partitions/p.Start.Partitions)
		return f
	}
	expect(t, 95, p, 70, truth, func(r Result) bool {
		return r.Outcome == NoneHolds && furthest(r).Outcome == Confirmed && furthest(r).Pairs[0].Start.Candidate == p.Start
	})
}

func TestBytesAreTradedForCPUOnlyOnRequest(t *testing.T) {
	f := func(goal Goal, cpuShare, bytesTimes float64, traded bool) {
		t.Helper()
		p := problem(goal)
		p.Held = []Dimension{Linger, Partitions, Batch, Fetch}
		truth := func(c Candidate, rate float64) Figures {
			figures := cluster(p.Start, rate)
			if c.Codec == "none" {
				figures.CPUMicros *= cpuShare
				figures.StoredBytes *= bytesTimes
			}
			return figures
		}
		expect(t, 98, p, 50, truth, func(r Result) bool { return (r.Outcome == Confirmed && r.Best.Codec == "none") == traded })
	}
	f(Cost, 0.6, 2, false)
	f(Cost, 0.2, 1.2, false)
	f(Cost, 0.6, 1, true)
	f(CPU, 0.6, 2, true)
}

func TestUnknownBytesAreNoGain(t *testing.T) {
	known := Figures{CPUMicros: 10, ProducedBytes: 100, StoredBytes: 100, ReplicatedBytes: 200}
	unknown := Figures{CPUMicros: 10, ProducedBytes: 100}
	p := problem(Cost)
	if forth, back := p.gain(known, unknown), p.gain(unknown, known); forth != 1 || back != 1 {
		t.Errorf("gains of %v and %v, want 1", forth, back)
	}
}

func TestFewerPartitionsGetLargerBatches(t *testing.T) {
	// A batch that fills before its linger is over sends the others along.
	truth := func(c Candidate, rate float64) Figures {
		f := cluster(c, rate)
		if f.MeanBatchBytes >= float64(c.BatchBytes) {
			f.CPUMicros *= 5
		}
		return f
	}
	p := problem(Cost)
	p.Start.LingerMs, p.Start.BatchBytes = 70, 1500
	expect(t, 95, p, 70, truth, func(r Result) bool { return furthest(r).Best.Partitions < p.Start.Partitions })
}

func TestItsOwnResultGetsNoRecommendation(t *testing.T) {
	seed := uint64(1000)
	expect(t, 95, problem(Cost), 70, cluster, func(r Result) bool {
		p := problem(Cost)
		p.Start = furthest(r).Best
		seed++
		again, err := Run(p, newModel(seed, 70, cluster))
		return err == nil && furthest(again).Outcome != Confirmed
	})
}

func TestNoiseIsNotRecommended(t *testing.T) {
	for _, goal := range []Goal{Cost, Throughput} {
		p := problem(goal)
		flat := func(_ Candidate, rate float64) Figures { return cluster(p.Start, rate) }
		expect(t, 99, p, 80, flat, func(r Result) bool { return furthest(r).Outcome != Confirmed })
	}
}

func TestFindsAHigherRate(t *testing.T) {
	p := problem(Throughput)
	expect(t, 95, p, 70, cluster, func(result Result) bool {
		r := furthest(result)
		if r.Outcome != Confirmed {
			return false
		}
		rate := r.Pairs[0].Best.Rate
		return cluster(r.Best, rate).Holds(p.BoundMs) && !cluster(p.Start, rate/2).Holds(p.BoundMs)
	})
}

func TestTheBoundComesBeforeTheCost(t *testing.T) {
	f := func(p Problem, truth func(Candidate, float64) Figures) {
		t.Helper()
		expect(t, 95, p, 60, truth, func(r Result) bool { return r.Outcome == Confirmed && truth(r.Best, p.Rate).Holds(p.BoundMs) })
	}
	for _, goal := range []Goal{Cost, Throughput} {
		slow := problem(goal)
		slow.Start.LingerMs = 500
		f(slow, cluster)
	}

	overloaded := problem(Cost)
	overloaded.Rate = 200_000
	f(overloaded, cluster)

	// The longest linger holds the bound in about half of the trials.
	f(problem(Cost), func(c Candidate, rate float64) Figures {
		figures := cluster(c, rate)
		figures.P99Ms += 21
		return figures
	})

	impossible := problem(Cost)
	impossible.BoundMs = 2
	expect(t, 100, impossible, 50, cluster, func(r Result) bool { return r.Outcome == NoneHolds })
}

func TestWhatIsHeldIsNeverTried(t *testing.T) {
	f := func(d Dimension, value func(Candidate) any) {
		t.Helper()
		p := problem(Cost)
		p.Start.LingerMs = 40
		p.Start.FetchMinBytes, p.Start.FetchWaitMs = 1000, 15
		p.Held = []Dimension{d}
		expect(t, 100, p, 50, cluster, func(r Result) bool {
			return !slices.ContainsFunc(r.Trials, func(t Trial) bool { return value(t.Candidate) != value(p.Start) })
		})
	}
	f(Linger, func(c Candidate) any { return c.LingerMs })
	f(Partitions, func(c Candidate) any { return c.Partitions })
	f(Batch, func(c Candidate) any { return c.BatchBytes })
	f(Codec, func(c Candidate) any { return c.Codec })
	f(Fetch, func(c Candidate) any { return c.FetchWaitMs })
}

func TestARefusedCandidateIsPassedOver(t *testing.T) {
	older := func(c Candidate, rate float64) Figures {
		if c.Codec == "zstd" {
			return Figures{Refusal: "unknown value"}
		}
		return cluster(c, rate)
	}
	expect(t, 95, problem(Cost), 50, older, func(r Result) bool { return r.Outcome == Confirmed && r.Best.Codec != "zstd" })
}

func TestEveryBrokerAndConsumerGetsAPartition(t *testing.T) {
	f := func(brokers, consumers, want int) {
		t.Helper()
		p := Problem{Brokers: brokers, Consumers: consumers}
		if got := slices.Min(p.partitionCounts()); got != want {
			t.Errorf("%d brokers and %d consumers: %d partitions, want %d", brokers, consumers, got, want)
		}
	}
	f(1, 0, 1)
	f(3, 1, 3)
	f(3, 4, 12)
	f(7, 50, 50)
}

// interrupted is a lab that ends without notice.
type interrupted struct{ *model }

func (interrupted) TrialsLeft() int { return 100 }

func TestOnlyAllPairsConfirm(t *testing.T) {
	p := problem(Cost)
	p.Held = []Dimension{Partitions}
	whole, _ := Run(p, newModel(1, 100, cluster))
	var order []bool
	for _, trial := range whole.Trials[len(whole.Trials)-2*PairCount:] {
		order = append(order, trial.Candidate == p.Start)
	}
	if whole.Outcome != Confirmed || !slices.Equal(order, []bool{true, false, false, true, true, false, false, true}) {
		t.Fatalf("%s, with the start at %v", whole.Outcome, order)
	}

	for n := range whole.Trials {
		r, err := Run(p, interrupted{newModel(1, n, cluster)})
		if !errors.Is(err, errOver) || r.Outcome != Unfinished || len(r.Trials) != n {
			t.Errorf("after %d trials: %s with %d, %v", n, r.Outcome, len(r.Trials), err)
		}
	}
}

func TestAnInterruptionKeepsWhatIsConfirmed(t *testing.T) {
	p := problem(Cost)
	whole, _ := Run(p, interrupted{newModel(1, 100, cluster)})
	r, err := Run(p, interrupted{newModel(1, len(whole.Trials)-1, cluster)})
	if !errors.Is(err, errOver) || r.Outcome != Confirmed || r.Best != whole.Best || r.Repartitioned.Outcome != Unfinished {
		t.Errorf("%s with %+v, then %+v, %v", r.Outcome, r.Best, r.Repartitioned, err)
	}
}
