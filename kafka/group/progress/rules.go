package progress

// outcome is what the rules make of the facts.
type outcome struct {
	verdict Verdict
	cause   Cause
	trouble bool
}

// outcome applies the first rule that holds. All rules of trouble come first.
func (f *facts) outcome() outcome {
	const trouble, calm = true, false
	for _, rule := range [...]struct {
		holds bool
		outcome
	}{
		{f.beyondEnd, outcome{Stuck, BeyondEnd, trouble}},
		{f.rejoining, outcome{Rebalancing, Rejoins, trouble}},
		{f.restarting, outcome{Stuck, Restarts, trouble}},
		{f.looping, outcome{Stuck, Repeats, trouble}},
		{f.longRebalance, outcome{Rebalancing, "", trouble}},
		{f.stalled && f.unassigned, outcome{NoMember, Unassigned, trouble}},
		{f.stalled, outcome{Stuck, f.obstacle, trouble}},
		{f.skipped, outcome{Skipped, "", trouble}},
		{f.expiring && f.stopped, outcome{NoMember, Expiring, trouble}},
		{f.offsetExpires, outcome{NoMember, OffsetExpiring, trouble}},
		{f.losing, outcome{FallingBehind, f.waste, trouble}},
		{f.expiring, outcome{CatchingUp, f.waste, trouble}},

		{f.idle, outcome{NoMember, "", calm}},
		{f.rebalancing, outcome{Rebalancing, "", calm}},
		{f.unassigned, outcome{NoMember, Unassigned, calm}},
		{f.doubt != "", outcome{Unknown, f.doubt, calm}},
		{f.behind, outcome{CatchingUp, f.waste, calm}},
	} {
		if rule.holds {
			return rule.outcome
		}
	}
	return outcome{Current, "", calm}
}
