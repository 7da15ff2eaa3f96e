package compare

import (
	"fmt"
	"slices"
	"strings"

	"millrace/bench"
)

// whoMax is the number of parts that a note names.
const whoMax = 3

// explain puts the rows and the starts into words.
func (r *Report) explain() {
	r.Warnings = r.warnings()
	r.Notes, r.Differences = r.notes(), r.differences()
	r.Summary = r.summary()
}

// Rounds returns the number of rounds in which both sides were measured.
func (r *Report) Rounds() (n int) {
	for _, row := range r.Rows {
		n = max(n, len(row.A))
	}
	return n
}

// LoadOnly reports whether both sides were already running, so that the host is only known to have run the load.
func (r *Report) LoadOnly() bool { return !r.Brokers[0].Owned && !r.Brokers[1].Owned }

// notes returns the warnings, and then the caveats that are printed below the table.
func (r *Report) notes() []string {
	notes := r.warnings()
	if a, b := r.layouts(); a != "" && a == b {
		notes = append(notes, "each side has "+a)
	}
	for _, b := range r.Brokers {
		if b.Replication != "" {
			notes = append(notes, "replication between the brokers of "+b.Name+": "+b.Replication)
		}
		if b.Java != "" {
			notes = append(notes, b.Name+" ran on Java "+b.Java)
		}
	}
	if r.Plan.Scale < 1 {
		notes = append(notes, fmt.Sprintf("each part ran %.3g %% of the bytes or the time of the full workload", r.Plan.Scale*100))
	}
	if noisy := r.noisy(); noisy > 0 {
		notes = append(notes, fmt.Sprintf("%d of %d rows have ratios that vary by more than %.0f %%: "+
			"this host was too noisy to measure the size of the difference", noisy, len(r.Rows), spreadMax*100))
	}
	if r.LoadOnly() {
		notes = append(notes, "both sides were already running: the host that is described here generated the load, and may not be theirs")
	} else if r.Host.FileSystem == "tmpfs" || r.Host.FileSystem == "ramfs" {
		notes = append(notes, "the data was in memory ("+r.Host.FileSystem+"): these figures say nothing about a disk")
	}
	if shares := r.ringFractions(); shares != nil {
		notes = append(notes, "share of "+r.Brokers[0].Name+"'s appended bytes that went through io_uring: "+strings.Join(shares, "; "))
	}
	for side, results := range r.lastRound() {
		for _, result := range results {
			if f := result.Parts[0]; f.Verdict != "" {
				answer := strings.TrimSuffix(f.Verdict+"; "+f.Limit, "; ")
				notes = append(notes, fmt.Sprintf("%s on %s, last round: %s", result.Workload, r.Brokers[side].Name, answer))
			}
		}
	}
	return append(notes, r.told()...)
}

// layouts returns the brokers and replicas of each side, or "" where they are unknown. If they have changed, it names each state.
func (r *Report) layouts() (a, b string) {
	var sides [2][]string
	for _, s := range r.Starts {
		for _, result := range s.Results {
			if layout := result.Layout(); layout != "" && !slices.Contains(sides[s.Side], layout) {
				sides[s.Side] = append(sides[s.Side], layout)
			}
		}
	}
	return strings.Join(sides[0], " or "), strings.Join(sides[1], " or ")
}

// unlike reports whether the sides are known to differ in their brokers or replicas.
func (r *Report) unlike() bool {
	a, b := r.layouts()
	return a != "" && b != "" && a != b
}

// lastRound returns the results of each side's latest start.
func (r *Report) lastRound() (sides [2][]*bench.Result) {
	for _, s := range r.Starts {
		sides[s.Side] = s.Results
	}
	return sides
}

// ringFractions returns, for each part that produces, the median share of bytes written through io_uring.
func (r *Report) ringFractions() []string {
	var order []string
	found := map[string][]float64{}
	for _, s := range r.Starts {
		for _, result := range s.Results {
			for _, f := range result.Parts {
				if name := part(result.Workload, f.Part); s.Side == 0 && f.RingFraction != nil {
					if found[name] == nil {
						order = append(order, name)
					}
					found[name] = append(found[name], *f.RingFraction)
				}
			}
		}
	}
	for i, name := range order {
		order[i] = fmt.Sprintf("%s: %.0f %%", name, 100*median(found[name]))
	}
	return order
}

func (r *Report) noisy() int {
	n := 0
	for _, row := range r.Rows {
		if row.Noisy {
			n++
		}
	}
	return n
}

// told collects the notes of all runs. Each kind of note appears once, in its first wording, with the parts that it applies to.
func (r *Report) told() []string {
	var order []string
	first, where := map[string]string{}, map[string][]string{}
	for _, s := range r.Starts {
		for _, result := range s.Results {
			for _, f := range result.Parts {
				for _, text := range f.Notes {
					kind, _, _ := strings.Cut(text, ":")
					kind = strings.Map(withoutDigits, kind)
					if first[kind] == "" {
						order, first[kind] = append(order, kind), text
					}
					who := fmt.Sprintf("%s of %s", part(result.Workload, f.Part), r.Brokers[s.Side].Name)
					if !slices.Contains(where[kind], who) {
						where[kind] = append(where[kind], who)
					}
				}
			}
		}
	}
	lines := make([]string, len(order))
	for i, kind := range order {
		who := where[kind]
		if more := len(who) - whoMax; more > 1 {
			who = append(who[:whoMax:whoMax], fmt.Sprintf("%d more parts", more))
		}
		lines[i] = first[kind] + " (applies to " + strings.Join(who, "; ") + ")"
	}
	return lines
}

func withoutDigits(r rune) rune {
	if r >= '0' && r <= '9' || r == '.' {
		return -1
	}
	return r
}

// Durability lists what an acknowledgement guaranteed, with the parts that each guarantee applies to.
func (r *Report) Durability() []string {
	var order []string
	where := map[string][]string{}
	for _, s := range r.Starts {
		for _, result := range s.Results {
			for _, f := range result.Parts {
				if f.Durability == "" {
					continue
				}
				if where[f.Durability] == nil {
					order = append(order, f.Durability)
				}
				if name := part(result.Workload, f.Part); !slices.Contains(where[f.Durability], name) {
					where[f.Durability] = append(where[f.Durability], name)
				}
			}
		}
	}
	lines, sides := make([]string, len(order)), ", on both sides"
	if r.unlike() {
		sides = ", but the sides differ in their brokers or replicas"
	} else if r.seen(0, fsyncOf) != r.seen(1, fsyncOf) {
		sides = ", but the sides differ in fsync"
	}
	for i, o := range order {
		lines[i] = strings.Join(where[o], ", ") + ": " + o + sides
	}
	return lines
}
