package compare

import "fmt"

// warnings returns whatever makes the result invalid. A busy host comes first, since it may have caused the failures too.
func (r *Report) warnings() []string {
	all := []string{}
	for side, b := range r.Brokers {
		var limits []string
		runs := 0
		for _, f := range r.parts(side) {
			runs++
			if limit := f.GeneratorLimit(); limit != "" {
				limits = append(limits, limit)
			}
		}
		if len(limits) > 0 {
			all = append(all, fmt.Sprintf("this host may have been too busy in %d of %s of %s, whose rates and latencies may be the host's: %s; "+
				"stop other work, or run the load on a host of its own", len(limits), counted(runs, "run"), b.Name, limits[0]))
		}
	}

	if a, b := r.layouts(); r.unlike() {
		all = append(all, fmt.Sprintf("the sides are not alike: %s has %s, but %s has %s; "+
			"compare equal numbers of brokers, and give --replication-factor", r.Brokers[0].Name, a, r.Brokers[1].Name, b))
	}
	for _, s := range r.Failures {
		all = append(all, fmt.Sprintf("%s failed in round %d, after %.0f s: %s", r.Brokers[s.Side].Name, s.Round, s.Seconds, s.Failure))
	}
	if r.Rounds() < RoundsMin {
		all = append(all, fmt.Sprintf("too few rounds for a verdict: %d of at least %d; 7 are usual", r.Rounds(), RoundsMin))
	}
	if !r.Complete {
		all = append(all, fmt.Sprintf("not complete: %d of %d starts", len(r.Starts), len(r.Plan.steps())))
	}
	return all
}

// Footnotes returns the notes that are not warnings.
func (r *Report) Footnotes() []string { return r.Notes[len(r.Warnings):] }
