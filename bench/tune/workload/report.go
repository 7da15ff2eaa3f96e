package workload

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"millrace/bench"
	"millrace/bench/compare"
	"millrace/bench/tune/search"
)

// Report is the result of Run.
type Report struct {
	Warnings []string  `json:"warnings"` // What puts the result in doubt.
	Summary  []string  `json:"summary"`
	Paste    []Snippet `json:"paste"` // For Best and then for Repartitioned, each if it is confirmed.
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
	switch r.Goal {
	case search.Cost:
		aim = fmt.Sprintf("the lowest cost at %.0f records/s", r.Rate)
	case search.CPU:
		aim = fmt.Sprintf("the least CPU at %.0f records/s", r.Rate)
	}
	return fmt.Sprintf("%s, with the %s within %s ms", aim, r.latencyName(), compare.Number(r.BoundMs))
}

func (r *Report) latencyName() string {
	if r.Consumers > 0 {
		return "end-to-end p99"
	}
	return "produce p99"
}

// repartitioned returns the recommendation with another partition count, or nil if there is none.
func (r *Report) repartitioned() *search.Alternative {
	if r.Repartitioned == nil || r.Repartitioned.Outcome != search.Confirmed {
		return nil
	}
	return r.Repartitioned
}

func partitionsOf(c search.Candidate) string {
	if c.Partitions == 1 {
		return "1 partition"
	}
	return fmt.Sprint(c.Partitions, " partitions")
}

// explain puts the result into words.
func (r *Report) explain() {
	r.Warnings = r.warnings()
	r.Summary = r.summary()
	r.Notes = append(r.Notes, r.notes()...)

	var recommended []search.Candidate
	if r.Outcome == search.Confirmed {
		recommended = append(recommended, r.Best)
		r.Paste = r.snippets(r.Best)
	}
	if other := r.repartitioned(); other != nil {
		recommended = append(recommended, other.Best)
		r.Summary = append(r.Summary, r.repartitionSentences(other)...)
		for _, s := range r.snippets(other.Best) {
			s.For += ", with " + partitionsOf(other.Best)
			r.Paste = append(r.Paste, s)
		}
	}
	r.Summary = append(r.Summary, r.sideEffects(recommended)...)
}

// sideEffects says whom the recommended candidates could harm.
func (r *Report) sideEffects(recommended []search.Candidate) (all []string) {
	lingerMs := 0
	for _, c := range recommended {
		lingerMs = max(lingerMs, c.LingerMs)
	}
	if lingerMs > r.Start.LingerMs {
		all = append(all, fmt.Sprintf("With linger.ms=%d, a thread that waits for each record, as with send().get(), "+
			"sends at most %s records/s: leave such producers as they are.", lingerMs, compare.Number(1000/float64(lingerMs))))
	}
	if slices.ContainsFunc(recommended, r.needsAnotherCodec) {
		all = append(all, "Consumers get the producers' codec, unless the topic's compression.type names another or uncompressed. "+
			"Every consumer of the topic then needs the codec, which some clients lack without a further package.")
	}
	return all
}

// needsAnotherCodec reports whether consumers may get batches of a codec that they did not get before.
func (r *Report) needsAnotherCodec(c search.Candidate) bool {
	return c.Codec != r.Start.Codec && c.Codec != "none"
}

func (r *Report) summary() []string {
	nothing := "Nothing to recommend"
	if r.repartitioned() != nil {
		nothing += " with your " + partitionsOf(r.Start)
	}

	var all []string
	switch r.Outcome {
	case search.Confirmed:
		all = append(all, "Recommended: "+r.name(r.Best)+".")
	case search.NoneBetter:
		all = append(all, nothing+": no candidate did better than your settings.")
	case search.NotConfirmed:
		all = append(all, nothing+": "+r.name(r.Best)+" led the search, but did not win clearly when it was measured again.")
	case search.NoneHolds:
		all = append(all, nothing+": no candidate carried the load within the p99 target. Raise --p99, or lower --rate.")
	case search.Unfinished:
		all = append(all, "Nothing to recommend yet: the search did not finish.")
		if r.Best != r.Start {
			all = append(all, "The best so far, which is not confirmed: "+r.flags(r.Best))
		}
	}

	if r.StartRate > 0 {
		all = append(all, fmt.Sprintf("Your settings met the p99 target up to %.0f records/s.", r.StartRate))
	}
	if r.BestRate > r.StartRate {
		all = append(all, fmt.Sprintf("The change met the p99 target up to %.0f records/s, in one trial.", r.BestRate))
	}
	if len(r.Pairs) > 0 {
		all = append(all, r.pairSentences(r.Pairs, "your settings")...)
	}
	return all
}

func (r *Report) repartitionSentences(other *search.Alternative) []string {
	price := "This takes a new topic, moves keys to other partitions, and limits a group's consumers to " + fmt.Sprint(other.Best.Partitions)
	if other.Best.Partitions > r.Start.Partitions {
		price = "This moves keys to other partitions, so their order is lost across the change"
	}
	rival := "your settings"
	if r.Outcome == search.Confirmed {
		rival = "the recommended settings"
	}

	all := []string{fmt.Sprintf("Better with %s: %s. %s.", partitionsOf(other.Best), r.name(other.Best), price)}
	return append(all, r.pairSentences(other.Pairs, rival)...)
}

// pairSentences take their figures from the pairs alone, because those of the search favour its winner. rival names their start.
func (r *Report) pairSentences(pairs []search.Pair, rival string) []string {
	var gains []float64
	for _, p := range pairs {
		if p.Best.CPUMicros > 0 {
			gains = append(gains, p.Start.CPUMicros/p.Best.CPUMicros)
		}
	}
	starts, bests := sides(pairs)
	start, best := search.Typical(starts), search.Typical(bests)

	all := []string{fmt.Sprintf("At %.0f records/s the change met the p99 target in %d of %d new pairs, and %s in %d. "+
		"The %s went from %s to %s ms.",
		bests[0].Rate, r.held(bests), len(pairs), rival, r.held(starts), r.latencyName(), figure(start.P99Ms), figure(best.P99Ms))}
	if len(gains) > 0 {
		gain, between := compare.Spread(gains)
		all = append(all, fmt.Sprintf("The brokers' CPU went from %s to %s µs per record: %s take %s times as much (%s).",
			figure(start.CPUMicros), figure(best.CPUMicros), rival, figure(gain), between))
	}
	if best.TakesMoreBytes(start) {
		all = append(all, fmt.Sprintf("The change takes more bytes: %s instead of %s per record on each disk, and %s times as many "+
			"with the network's. Where those are billed, it may raise the bill.",
			figure(best.StoredBytes), figure(start.StoredBytes), figure(best.BytesGrowth(start))))
	}
	return all
}

// declinedTrade names the candidate that saved most CPU time but was passed over for its bytes. It returns "" if there is none.
func (r *Report) declinedTrade() string {
	const savingMin = 0.1 // Less than this may be noise.
	rows := r.rows()
	i := slices.IndexFunc(rows, func(w row) bool { return w.Candidate == r.Best })
	if r.Goal != search.Cost || i < 0 {
		return ""
	}

	best, cheapest := rows[i], rows[i]
	for _, w := range rows {
		isTrade := w.Candidate.Partitions == r.Best.Partitions && w.Holds(r.BoundMs) && w.TakesMoreBytes(best.Figures)
		if isTrade && w.CPUMicros > 0 && w.CPUMicros < cheapest.CPUMicros {
			cheapest = w
		}
	}
	if cheapest.CPUMicros >= (1-savingMin)*best.CPUMicros {
		return ""
	}
	return fmt.Sprintf("%s took %.0f %% less CPU than the best candidate, but %s times the bytes: --for cpu accepts such a trade.",
		r.name(cheapest.Candidate), 100*(1-cheapest.CPUMicros/best.CPUMicros), figure(cheapest.BytesGrowth(best.Figures)))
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
		if r.class(t.Candidate) != "other" && t.Candidate.Codec != "none" {
			batchBytes = max(batchBytes, t.MeanBatchBytes)
		}
	}

	// The search repeats a trial that a single stall has spoilt.
	if len(limits) > 1 {
		all = append(all, fmt.Sprintf("The load generator may have been the limit in %d of the %d trials that missed the rate or the p99: %s. "+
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
	if other := r.Repartitioned; other != nil && other.Outcome != search.Confirmed {
		all = append(all, r.name(other.Best)+" led among other partition counts, but was not confirmed.")
	}
	if trade := r.declinedTrade(); trade != "" {
		all = append(all, trade)
	}
	if r.Outcome == search.Confirmed || r.repartitioned() != nil {
		all = append(all, "The trials were short and used franz-go: check the p99 with a long bench run, and the gain with your own clients.")
	}
	if i := slices.IndexFunc(r.Trials, func(t search.Trial) bool { return t.Refusal != "" }); i >= 0 {
		all = append(all, fmt.Sprintf("The cluster refused %s: %s", r.name(r.Trials[i].Candidate), r.Trials[i].Refusal))
	}
	all = append(all, "Your settings were taken to be "+strings.Join(lines(clientSettings(r.Start)), " ")+
		", and only changes to them are printed: --client-set gives others.")
	if r.OwnBrokers {
		all = append(all, "The brokers shared this host with the load, so no network was measured.")
	} else if r.Goal != search.Throughput {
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
	if r.Goal != search.Throughput {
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
