package forecast

import "math"

const (
	// keepFree is the part of a disk that advice leaves free. Below it the alert MillraceDiskFilling fires.
	keepFree = 0.1
	// unknownIntakeMax is the part of a disk's intake that may have an unknown level while the disk's is known. Otherwise any
	// cluster that keeps creating topics would never have one.
	unknownIntakeMax = 0.1
	fillersMax       = 3
)

// diskPlan sums the projections of a disk's sets.
type diskPlan struct {
	all      curve
	firm     curve   // What neither eviction nor an early compression can take from a filling disk.
	capacity float64 // What the sets may take together.
	outlooks []outlook
}

// planDisk also adds the disk's sets to topics.
func planDisk(state *DiskState, track *diskTrack, topics map[string]Topic) Disk {
	d := Disk{
		Directory: state.Directory, TotalBytes: state.TotalBytes, FreeBytes: max(state.RoomBytes, 0), Trend: Unknown,
		Cordoned:              state.Cordoned,
		CompressionLagSeconds: state.CompressionLag, CompressionBehind: track.behindFor(state, lagMax),
		HistorySeconds: math.Floor(track.pending.span()),
	}

	var (
		plan                     diskPlan
		p                        projection
		intake, unknown, largest float64
		overhead                 float64
		settled                  int
	)
	starved := track.behindFor(state, min(max(track.pending.span()/4, lagMin), lagMax))
	for i := range state.Sets {
		s := &state.Sets[i]
		t := Topic{Sizes: s.sizes(), Replicas: len(s.Replicas), Trend: Unknown}
		for j := range s.Replicas {
			t.StoreBytes += s.Replicas[j].StoreBytes
		}
		d.Add(t.Sizes)
		setTrack := track.sets[s.Topic]
		if setTrack != nil {
			t.HistorySeconds = math.Floor(setTrack.history.span())
		}

		if t.Measured() {
			o := newOutlook(s, setTrack, state, starved)
			o.project(&s.Policy, &p)
			o.describe(&p, &t)
			plan.add(o, &p)
			overhead += o.overhead(&p)

			possible := float64(t.Intake) + o.ratio*o.inflow.burst*day
			intake += possible
			if t.Trend == Unknown || (p.endless && p.reach < points-1) {
				unknown += possible
			}
			if level := float64(t.LevelBytes); level > largest {
				largest, settled = level, p.settled
			}
		}
		sum := topics[s.Topic]
		sum.add(t)
		topics[s.Topic] = sum
	}

	plan.capacity = plan.all[0] + float64(state.RoomBytes)
	fullAt, fills := plan.fullAt()
	if fills && fullAt < WarningSeconds {
		plan = plan.withLastingSurges()
		fullAt, fills = plan.fullAt()
	}
	switch {
	case state.Full:
		d.Trend = Full
		d.FreeBytes = 0
	case fills:
		d.Trend = Grows
		d.FullInSeconds = math.Ceil(fullAt)
	case d.HistorySeconds >= dailyHistoryMin && unknown <= unknownIntakeMax*intake && state.TotalBytes > 0:
		d.Trend = Levels
		d.LevelFraction = 1 - max(plan.capacity-plan.all.maxFrom(settled)-overhead, 0)/float64(state.TotalBytes)
	}
	if d.Filling() {
		plan.blame(&d)
	}
	return d
}

// describe fills in what follows from the history.
func (o *outlook) describe(p *projection, t *Topic) {
	window := min(o.track.history.span(), day)
	if t.CoversDay() {
		risen := o.track.history.risenIn(window)
		t.Growth = int64(max(risen, risen*day/window)) // A fall is not scaled up, since what was deleted cannot go again.
	}
	t.Intake = int64(o.ratio * (o.inflow.rate + o.inflow.surge) * day)
	switch {
	case p.endless:
		t.Trend = Grows
	case p.known && o.inflow.burst == 0:
		t.Trend = Levels
		t.LevelBytes = int64(p.level() + o.overhead(p))
	}
}

func (plan *diskPlan) add(o outlook, p *projection) {
	plan.outlooks = append(plan.outlooks, o)
	for i := range plan.all {
		plan.all[i] += p.supported(i)
		if !o.set.Policy.Evicts {
			plan.firm[i] += p.squeezed(i)
		}
	}
}

// withLastingSurges is for a disk that fills even if its surges end. Its operator needs the time that is left if they do not.
func (plan *diskPlan) withLastingSurges() diskPlan {
	lasting := diskPlan{capacity: plan.capacity}
	var p projection
	for _, o := range plan.outlooks {
		o.inflow.surgeFor = math.Inf(1)
		o.project(&o.set.Policy, &p)
		lasting.add(o, &p)
	}
	return lasting
}

// fullAt returns when the sets first exceed the capacity.
func (plan *diskPlan) fullAt() (seconds float64, fills bool) {
	for i := 1; i < points; i++ {
		if from, to := plan.firm[i-1], plan.firm[i]; to > plan.capacity && to > from {
			part := max(plan.capacity-from, 0) / (to - from)
			return max(ahead[i-1]+part*(ahead[i]-ahead[i-1]), 1), true
		}
	}
	return 0, false
}
