package workload

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"millrace/bench"
	"millrace/bench/compare"
	"millrace/bench/tune/search"
	"millrace/perf/diagnosis"
)

// Report is the result of Run.
type Report struct {
	Warnings []string  `json:"warnings"` // What puts the result in doubt.
	Summary  []string  `json:"summary"`
	Paste    []Snippet `json:"paste"` // Empty unless the outcome is search.Confirmed.
	Notes    []string  `json:"notes"`

	Command       string            `json:"command"`
	Workload      string            `json:"workload"`
	Settings      bench.Settings    `json:"settings"`                // of a trial of the start
	TopicConfigs  map[string]string `json:"topic_configs,omitempty"` // Those that the user gave.
	Replicas      int               `json:"replicas"`
	SampleRecords int               `json:"sample_records,omitempty"`
	OwnBrokers    bool              `json:"started_here"`
	Began         time.Time         `json:"began"`
	Ended         time.Time         `json:"ended"`
	search.Problem
	search.Result
}

// Aim says what was searched for.
func (r *Report) Aim() string {
	aim := "the highest rate"
	if r.Goal == search.Cost {
		aim = fmt.Sprintf("the lowest cost at %.0f records/s", r.Rate)
	}
	return fmt.Sprintf("%s, with the %s within %s ms", aim, r.latencyName(), compare.Number(r.BoundMs))
}

func (r *Report) latencyName() string {
	if r.Consumers > 0 {
		return "end-to-end p99"
	}
	return "produce p99"
}

// explain puts the result into words.
func (r *Report) explain() {
	r.Warnings = r.warnings()
	r.Summary = r.summary()
	r.Notes = append(r.Notes, r.notes()...)
	if r.Outcome == search.Confirmed {
		r.Paste = r.snippets()
		if r.needsAnotherCodec() {
			r.Summary = append(r.Summary, diagnosis.CodecWarning)
		}
	}
}

// needsAnotherCodec reports whether consumers may get batches of a codec that they did not get before.
func (r *Report) needsAnotherCodec() bool {
	changed := r.Best.Codec != r.Start.Codec || r.Best.KeepCompressed != r.Start.KeepCompressed
	return changed && r.Best.Codec != "none" && r.Best.KeepCompressed != "false"
}

func (r *Report) summary() []string {
	var all []string
	switch r.Outcome {
	case search.Confirmed:
		all = append(all, "Recommended: "+r.name(r.Best)+".")
	case search.NoneBetter:
		all = append(all, "Nothing to recommend: no candidate did better than your settings.")
	case search.NotConfirmed:
		all = append(all, "Nothing to recommend: "+r.name(r.Best)+" led the search, but did not win clearly when it was measured again.")
	case search.NoneHolds:
		all = append(all, "Nothing to recommend: no candidate carried the load within the p99 target. Raise --p99, or lower --rate.")
	case search.Unfinished:
		all = append(all, "Nothing to recommend yet: the search did not finish.")
		if r.Best != r.Start {
			all = append(all, "The best so far, which is not confirmed: "+r.flags())
		}
	}

	if r.StartRate > 0 {
		all = append(all, fmt.Sprintf("Your settings met the p99 target up to %.0f records/s.", r.StartRate))
	}
	if r.BestRate > r.StartRate {
		all = append(all, fmt.Sprintf("The change met the p99 target up to %.0f records/s, in one trial.", r.BestRate))
	}
	if len(r.Pairs) > 0 {
		all = append(all, r.pairSentences()...)
	}
	return all
}

// pairSentences take their figures from the pairs alone, because those of the search favour its winner.
func (r *Report) pairSentences() []string {
	var starts, bests []search.Trial
	var gains []float64
	for _, p := range r.Pairs {
		starts = append(starts, p.Start)
		bests = append(bests, p.Best)
		if p.Best.CPUMicros > 0 {
			gains = append(gains, p.Start.CPUMicros/p.Best.CPUMicros)
		}
	}
	start, best := search.Typical(starts), search.Typical(bests)

	all := []string{fmt.Sprintf("At %.0f records/s the change met the p99 target in %d of %d new pairs, and your settings in %d. "+
		"The %s went from %s to %s ms.",
		bests[0].Rate, r.held(bests), len(r.Pairs), r.held(starts), r.latencyName(), figure(start.P99Ms), figure(best.P99Ms))}
	if len(gains) > 0 {
		gain, between := compare.Spread(gains)
		all = append(all, fmt.Sprintf("The brokers' CPU went from %s to %s µs per record: your settings take %s times as much (%s).",
			figure(start.CPUMicros), figure(best.CPUMicros), figure(gain), between))
	}
	if start.FetchedBytes > 0 && best.FetchedBytes > 0 {
		all = append(all, fmt.Sprintf("A consumer's bytes went from %s to %s per record.", figure(start.FetchedBytes), figure(best.FetchedBytes)))
	}
	return all
}

// held counts the trials that held the bound.
func (r *Report) held(trials []search.Trial) (n int) {
	for _, t := range trials {
		if t.Holds(r.BoundMs) {
			n++
		}
	}
	return n
}

func (r *Report) warnings() []string {
	var all, limits, distortions []string
	batchBytes := 0.0
	for _, t := range r.Trials {
		if t.GeneratorLimit != "" {
			distortions = append(distortions, t.GeneratorLimit)
		}
		if t.GeneratorLimit != "" && !t.Holds(r.BoundMs) {
			limits = append(limits, t.GeneratorLimit)
		}
		if t.Candidate == r.Best && r.Best.Codec != "none" {
			batchBytes = max(batchBytes, t.MeanBatchBytes)
		}
	}

	// The search repeats a trial that a single stall has spoilt.
	if len(limits) > 1 {
		all = append(all, fmt.Sprintf("The load generator was the limit in %d of the %d trials that missed the rate or the p99: %s. "+
			"The cluster may do better: give tune a host without brokers or other work, or more CPUs.",
			len(limits), len(r.Trials)-r.held(r.Trials), limits[len(limits)-1]))
	} else if 2*len(distortions) > len(r.Trials) {
		all = append(all, fmt.Sprintf("This host distorted %d of the %d trials: %s. Repeat the search on one without other work.",
			len(distortions), len(r.Trials), distortions[len(distortions)-1]))
	}
	// With ten times a batch's records to draw from, one in twenty is a repetition.
	if needed := 10 * int(batchBytes) / r.Settings.Size; r.SampleRecords > 0 && r.SampleRecords < needed {
		all = append(all, fmt.Sprintf("The sample is so small that records repeat within a batch, which overstates compression: "+
			"give at least %d instead of %d.", needed, r.SampleRecords))
	}
	if r.CutShort {
		all = append(all, "Time ran out before all candidates were tried: a longer --time may find more.")
	}
	return all
}

func (r *Report) notes() []string {
	var all []string
	if r.Outcome == search.Confirmed && r.Best.Partitions != r.Start.Partitions {
		all = append(all, fmt.Sprintf("Another partition count moves keys, a lower one takes a new topic, and it limits a group's "+
			"consumers to %d. --hold partitions searches without changing it.", r.Best.Partitions))
	}
	if r.Outcome == search.Confirmed {
		all = append(all, "The trials were short and used franz-go: check the p99 with a long bench run, and the gain with your own clients.")
	}
	if i := slices.IndexFunc(r.Trials, func(t search.Trial) bool { return t.Refusal != "" }); i >= 0 {
		all = append(all, fmt.Sprintf("The cluster refused %s: %s", r.name(r.Trials[i].Candidate), r.Trials[i].Refusal))
	}
	all = append(all, "Your settings were taken to be "+strings.Join(lines(clientSettings(r.Start)), " ")+": --client-set gives others.")
	if r.OwnBrokers {
		all = append(all, "The brokers shared this host with the load, so no network was measured.")
	} else if r.Goal == search.Cost {
		all = append(all, "The brokers' CPU time includes their other work, which makes a gain look smaller.")
	}
	return all
}

// brief returns the figures of a trial for a line of progress.
func (r *Report) brief(t search.Trial) string {
	if t.Refusal != "" {
		return r.verdict(t.Figures)
	}
	text := fmt.Sprintf("%.0f records/s", t.Rate)
	if r.Goal == search.Cost {
		text = figure(t.CPUMicros) + " µs of CPU per record"
	}
	return fmt.Sprintf("%s, p99 %s ms, %s", text, figure(t.P99Ms), r.verdict(t.Figures))
}

func (r *Report) verdict(f search.Figures) string {
	switch {
	case f.Refusal != "":
		return "refused"
	case !f.Carried:
		return "not carried"
	case !f.Holds(r.BoundMs):
		return "too slow"
	}
	return "holds"
}

// figure formats a figure that is 0 if it is unknown.
func figure(v float64) string {
	if v == 0 {
		return "-"
	}
	return compare.Number(v)
}
