package search

import (
	"math"
	"slices"
)

// Trial is one run of the workload with a candidate's settings, at a fixed rate.
type Trial struct {
	Candidate Candidate `json:"candidate"`
	Rate      float64   `json:"records_per_second"`
	Pair      int       `json:"pair,omitempty"` // From 1 in a confirmation, and 0 in the search.
	Figures
}

// Figures are what a trial has measured. CPU times and bytes are per record.
type Figures struct {
	Carried         bool    `json:"carried"` // Producers and consumers kept up with the rate.
	P99Ms           float64 `json:"p99_ms"`
	CPUMicros       float64 `json:"broker_cpu_microseconds"` // of all brokers; 0 if it is unknown
	ClientCPUMicros float64 `json:"client_cpu_microseconds"`
	ProducedBytes   float64 `json:"produced_bytes"`
	StoredBytes     float64 `json:"stored_bytes"`     // in one replica; 0 if it is unknown
	FetchedBytes    float64 `json:"fetched_bytes"`    // by one group
	MeanBatchBytes  float64 `json:"mean_batch_bytes"` // of a whole batch, before compression
	// GeneratorLimit says how the load generator held the trial back, if it did.
	GeneratorLimit string `json:"generator_limit,omitempty"`
	// Refusal is why the cluster does not accept the settings. There are no other figures then.
	Refusal string `json:"refusal,omitempty"`
}

// Holds reports whether the load was carried within a bound on the p99.
func (f Figures) Holds(boundMs float64) bool { return f.Carried && f.P99Ms <= boundMs }

// cost is the brokers' CPU time, weighted so that half the bytes are worth 16 % of it. CPU time alone would give up
// compression for a few percent, at several times the disk and network.
func (f Figures) cost() float64 {
	return f.CPUMicros * math.Pow(f.ProducedBytes+f.StoredBytes+f.FetchedBytes, 0.25)
}

// Typical returns the median of each figure of at least one trial. It counts as carried if more than half were.
func Typical(trials []Trial) Figures {
	of := func(figure func(Trial) float64) float64 {
		values := make([]float64, len(trials))
		for i, t := range trials {
			values[i] = figure(t)
		}
		return median(values)
	}
	return Figures{
		Carried:         2*count(trials, func(t Trial) bool { return t.Carried }) > len(trials),
		P99Ms:           of(func(t Trial) float64 { return t.P99Ms }),
		CPUMicros:       of(func(t Trial) float64 { return t.CPUMicros }),
		ClientCPUMicros: of(func(t Trial) float64 { return t.ClientCPUMicros }),
		ProducedBytes:   of(func(t Trial) float64 { return t.ProducedBytes }),
		StoredBytes:     of(func(t Trial) float64 { return t.StoredBytes }),
		FetchedBytes:    of(func(t Trial) float64 { return t.FetchedBytes }),
		MeanBatchBytes:  of(func(t Trial) float64 { return t.MeanBatchBytes }),
		Refusal:         trials[0].Refusal,
	}
}

func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

func count[T any](all []T, wanted func(T) bool) (n int) {
	for _, each := range all {
		if wanted(each) {
			n++
		}
	}
	return n
}
