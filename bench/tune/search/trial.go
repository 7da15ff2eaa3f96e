package search

import "slices"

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
	StoredBytes     float64 `json:"stored_bytes"`        // in one replica; 0 if it is unknown
	ReplicatedBytes float64 `json:"between_nodes_bytes"` // to all followers; 0 if it is unknown or there are none
	FetchedBytes    float64 `json:"fetched_bytes"`       // by one group
	MeanBatchBytes  float64 `json:"mean_batch_bytes"`    // of a whole batch, before compression
	// GeneratorLimit says how the load generator held the trial back, if it did.
	GeneratorLimit string `json:"generator_limit,omitempty"`
	// Refusal is why the cluster does not accept the settings. There are no other figures then.
	Refusal string `json:"refusal,omitempty"`
}

// Holds reports whether the load was carried within a bound on the p99.
func (f Figures) Holds(boundMs float64) bool { return f.Carried && f.P99Ms <= boundMs }

// bytesGrowthMax is the ratio of two counts of bytes that is still put down to chance.
const bytesGrowthMax = 1.05

// BytesGrowth returns the ratio of f's bytes on disks and wires to those of before. It leaves out what either does not know, and is
// 1 if nothing is left.
func (f Figures) BytesGrowth(before Figures) float64 {
	var now, then float64
	for _, pair := range [][2]float64{{f.ProducedBytes, before.ProducedBytes}, {f.StoredBytes, before.StoredBytes},
		{f.ReplicatedBytes, before.ReplicatedBytes}, {f.FetchedBytes, before.FetchedBytes}} {
		if pair[0] > 0 && pair[1] > 0 {
			now += pair[0]
			then += pair[1]
		}
	}
	if then == 0 {
		return 1
	}
	return now / then
}

// TakesMoreBytes reports whether f stores more than before, and so replicates more, or takes more bytes in all.
func (f Figures) TakesMoreBytes(before Figures) bool {
	storesMore := before.StoredBytes > 0 && f.StoredBytes > bytesGrowthMax*before.StoredBytes
	return storesMore || f.BytesGrowth(before) > bytesGrowthMax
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
		ReplicatedBytes: of(func(t Trial) float64 { return t.ReplicatedBytes }),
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
