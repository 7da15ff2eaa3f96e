package tune

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"millrace/bench/compare"
)

// Row compares one figure of a variant with the defaults. A is the variant.
type Row struct {
	compare.Row
	Decides bool `json:"decides"` // The row counts toward the goal.
}

// Trial compares a variant with the defaults.
type Trial struct {
	Variant Variant `json:"variant"`
	Rows    []Row   `json:"rows"`
	// Gain is the geometric mean of the deciding rows' ratios, oriented so that higher is better: 1.1 means 10 % better. It is
	// 0 if there are no ratios.
	Gain    float64 `json:"gain"`
	Verdict Verdict `json:"verdict"`
}

// Verdict is the conclusion drawn from a trial.
type Verdict string

// Verdicts of a trial.
const (
	Better   Verdict = "better" // Better in at least one deciding figure, and worse in none.
	Worse    Verdict = "worse"  // Worse in at least one deciding figure.
	Alike    Verdict = "no difference beyond noise"
	TooNoisy Verdict = "host too noisy for a verdict"
	TooFew   Verdict = "too few rounds for a verdict"
)

// newTrial compares the rounds of a variant with those of the defaults, in pairs.
func newTrial(v Variant, variant, defaults [][]Measured) Trial {
	t := Trial{Variant: v}
	if len(variant) == 0 {
		t.Verdict = TooFew
		return t
	}
	for i, m := range variant[0] {
		row := Row{Decides: m.Decides, Row: compare.Row{Workload: m.Workload, Part: m.Part,
			Placement: compare.Unpinned, Metric: m.Name, Unit: m.Unit, Better: m.Better, Noise: m.Noise}}
		for round := range variant {
			row.A, row.B = append(row.A, variant[round][i].Value), append(row.B, defaults[round][i].Value)
		}
		row.Judge()
		t.Rows = append(t.Rows, row)
	}
	t.judge()
	return t
}

// judge computes the gain and the verdict from the deciding rows.
func (t *Trial) judge() {
	found := map[compare.Verdict]int{}
	var sum float64
	n := 0
	for _, r := range t.Rows {
		if !r.Decides {
			continue
		}
		found[r.Verdict]++
		if improved := r.improvement(); improved > 0 {
			sum += math.Log(improved)
			n++
			// A noisy row whose median is clearly worse counts as worse, to be safe.
			if r.Verdict == compare.TooNoisy && improved < 1-r.Noise {
				found[compare.Worse]++
			}
		}
	}
	if n > 0 {
		t.Gain = math.Exp(sum / float64(n))
	}
	switch {
	case found[compare.TooFew] > 0 || n == 0:
		t.Verdict = TooFew
	case found[compare.Worse] > 0:
		t.Verdict = Worse
	case found[compare.Better] > 0:
		t.Verdict = Better
	case found[compare.TooNoisy] > 0:
		t.Verdict = TooNoisy
	default:
		t.Verdict = Alike
	}
}

// improvement returns the ratio oriented so that higher is better, or 0 if there is none.
func (r *Row) improvement() float64 {
	if r.Ratio > 0 && r.Better == "lower" {
		return 1 / r.Ratio
	}
	return r.Ratio
}

// spread returns the widest range of ratios among the deciding rows, as a fraction of their median.
func (t *Trial) spread() float64 {
	var widest float64
	for _, r := range t.Rows {
		if r.Decides && r.Ratio > 0 {
			widest = max(widest, (r.RatioHigh-r.RatioLow)/r.Ratio)
		}
	}
	return widest
}

// choose combines the best value of each tunable that beat its default. ok is false if there is none, or if the control trial
// shows that the measurements are unreliable.
func choose(tunables []Tunable, control Trial, trials []Trial) (together Variant, ok bool) {
	if !quiet(control) {
		return Variant{}, false
	}
	for _, tunable := range tunables {
		var best *Trial
		for i, t := range trials {
			of := strings.HasPrefix(t.Variant.Name, tunable.Setting+"=")
			if of && t.Verdict == Better && (best == nil || t.Gain > best.Gain) {
				best = &trials[i]
			}
		}
		void := slices.ContainsFunc(together.Settings, func(s string) bool { return strings.HasPrefix(s, tunable.voidedBy+"=") })
		if best != nil && !void {
			together.Settings = append(together.Settings, best.Variant.Settings...)
		}
	}
	together.Name = strings.Join(together.Settings, ", ")
	return together, len(together.Settings) > 0
}

// quiet reports whether the control trial, which compares the defaults with themselves, found no difference.
func quiet(control Trial) bool { return control.Verdict == Alike || control.Verdict == TooNoisy }

// Outcome is the overall result of a run.
type Outcome string

// Outcomes.
const (
	Recommended Outcome = "recommended" // Report.Settings are better than the defaults.
	Defaults    Outcome = "defaults"    // nothing that was tried is better
	Noisy       Outcome = "noisy"       // the host is too noisy for a verdict
	Unconfirmed Outcome = "unconfirmed" // The apparent winner did not win when measured again.
	FewRounds   Outcome = "few rounds"
)

// conclude derives the outcome from the trials. confirmed is nil if there was nothing to confirm.
func conclude(control Trial, trials []Trial, confirmed *Trial) Outcome {
	switch {
	case control.Verdict == TooFew:
		return FewRounds
	case !quiet(control):
		return Noisy
	case confirmed != nil && confirmed.Verdict == Better:
		return Recommended
	case confirmed != nil && confirmed.Verdict == TooNoisy:
		return Noisy
	case confirmed != nil:
		return Unconfirmed
	case slices.ContainsFunc(trials, func(t Trial) bool { return t.Verdict == TooNoisy }):
		return Noisy
	}
	return Defaults
}

// Says returns the outcome as a sentence.
func (r *Report) Says() string {
	noise := fmt.Sprintf("two runs with the defaults differed by up to %.0f %% from round to round", r.Control.spread()*100)
	switch r.Outcome {
	case Recommended:
		return fmt.Sprintf("better than the defaults for %s: %s", r.Goal, r.Confirmed.Variant.Name)
	case Defaults:
		return fmt.Sprintf("the defaults are as good for %s as anything that was tried, within noise", r.Goal)
	case Unconfirmed:
		return fmt.Sprintf("%s seemed better, but a second measurement did not confirm it: keep the defaults", r.Confirmed.Variant.Name)
	case FewRounds:
		return fmt.Sprintf("%d rounds are too few for a verdict; at least %d are needed", r.Rounds, compare.RoundsMin)
	}
	return "this host is too noisy for a verdict: " + noise + "; keep the defaults. Try again when it is quieter, " +
		"or with more --rounds and --seconds"
}
