package forecast

import (
	"cmp"
	"math"
	"slices"
)

const (
	// keepFree is the part of a disk that advice leaves free. Below it the alert MillraceDiskFilling fires.
	keepFree = 0.1
	// unknownIntakeMax is the part of a disk's intake that may have an unknown level while the disk's is known. Otherwise any
	// cluster that keeps creating topics would never have one.
	unknownIntakeMax = 0.1
	fillersMax       = 3
)

// diskPlan sums the projections of a disk's shares.
type diskPlan struct {
	all      curve
	firm     curve   // What neither eviction nor an early compression can take from a filling disk.
	capacity float64 // What the shares may take together.
	outlooks []outlook
}

// planDisk also adds the disk's shares to topics.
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
		settled                  int
	)
	starved := track.behindFor(state, min(max(track.pending.span()/4, lagMin), lagMax))
	for i := range state.Shares {
		s := &state.Shares[i]
		t := Topic{Sizes: s.sizes(), Replicas: len(s.Replicas), Trend: Unknown}
		for j := range s.Replicas {
			t.StoreBytes += s.Replicas[j].StoreBytes
		}
		d.Add(t.Sizes)
		shareTrack := track.shares[s.Topic]
		if shareTrack != nil {
			t.HistorySeconds = math.Floor(shareTrack.history.span())
		}

		if t.Measured() {
			o := newOutlook(s, shareTrack, starved)
			o.project(&s.Policy, &p)
			o.describe(&p, &t)
			plan.add(o, &p)

			intake += float64(t.Intake)
			if t.Trend == Unknown || (p.endless && p.reach < points-1) {
				unknown += float64(t.Intake)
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
		d.LevelShare = 1 - max(plan.capacity-plan.all.maxFrom(settled), 0)/float64(state.TotalBytes)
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
	case p.known:
		t.Trend = Levels
		t.LevelBytes = int64(p.level())
	}
}

func (plan *diskPlan) add(o outlook, p *projection) {
	plan.outlooks = append(plan.outlooks, o)
	for i := range plan.all {
		plan.all[i] += p.supported(i)
		if !o.share.Policy.Evicts {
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
		o.project(&o.share.Policy, &p)
		lasting.add(o, &p)
	}
	return lasting
}

// fullAt returns when the shares first exceed the capacity.
func (plan *diskPlan) fullAt() (seconds float64, fills bool) {
	for i := 1; i < points; i++ {
		if from, to := plan.firm[i-1], plan.firm[i]; to > plan.capacity && to > from {
			part := max(plan.capacity-from, 0) / (to - from)
			return max(ahead[i-1]+part*(ahead[i]-ahead[i-1]), 1), true
		}
	}
	return 0, false
}

// blame names the topics that fill a disk, and the retention with which they would fit.
func (plan *diskPlan) blame(d *Disk) {
	type suspect struct {
		outlook
		bytes float64
	}
	var suspects []suspect
	var p projection
	var total float64
	for _, o := range plan.outlooks {
		if o.share.Policy.Evicts {
			continue
		}
		o.project(&o.share.Policy, &p)
		bytes := p.bytes[0]
		if d.Trend != Full {
			at := pointAt(d.FullInSeconds) + 1
			bytes = (p.squeezed(at) - p.squeezed(0)) * d.FullInSeconds / ahead[at]
		}
		if bytes > 0 {
			suspects = append(suspects, suspect{o, bytes})
			total += bytes
		}
	}
	slices.SortStableFunc(suspects, func(a, b suspect) int { return cmp.Compare(b.bytes, a.bytes) })

	var fillers []outlook
	for i, s := range suspects[:min(len(suspects), fillersMax)] {
		if i == 0 || s.bytes >= total/10 {
			fillers = append(fillers, s.outlook)
			d.MayCompress = d.MayCompress || s.untried
			d.Fillers = append(d.Fillers, Filler{Topic: s.share.Topic, Bytes: int64(s.bytes)})
		}
	}

	room := plan.roomFor(fillers) - keepFree*float64(d.TotalBytes)
	if d.FitSeconds = fittingRetention(fillers, room); d.FitSeconds == 0 {
		d.FitBytes = fittingBytes(fillers, room, float64(d.FreeBytes))
	}
	for i, o := range fillers {
		own := o.share.Policy
		if fit := own.keeping(d.FitSeconds); d.FitSeconds > 0 && fit != own {
			d.Fillers[i].Shorten = true
			if fit.SegmentAge < own.SegmentAge {
				d.Fillers[i].SegmentSeconds = fit.SegmentAge
			}
		} else if d.FitBytes > 0 {
			d.Fillers[i].Shorten = !own.Compact && (own.RetentionBytes < 0 || own.RetentionBytes > d.FitBytes)
		}
	}
}

// retentions are those that advice chooses from.
var retentions = []float64{
	365 * day, 180 * day, 90 * day, 60 * day, 30 * day, 21 * day, 14 * day, 10 * day, 7 * day, 6 * day, 5 * day, 4 * day, 3 * day, 2 * day,
	36 * hour, day, 18 * hour, 12 * hour, 8 * hour, 6 * hour, 4 * hour, 3 * hour, 2 * hour, hour,
	30 * minute, 20 * minute, 10 * minute, 5 * minute, 2 * minute, minute,
}

// keeping returns the policy with a retention of at most that age. Only whole segments are deleted, so they must be a small part of it.
// A compacted topic keeps its policy, since a retention would delete the only values of keys.
func (p Policy) keeping(age float64) Policy {
	if !p.Compact && (p.RetentionAge < 0 || p.RetentionAge > age) {
		p.RetentionAge = age
		p.SegmentAge = min(p.SegmentAge, age/4)
	}
	return p
}

// week is the point at which advice counts the shares that it does not change.
var week = pointAt(7 * day)

// roomFor returns the capacity that the other shares leave to the fillers.
func (plan *diskPlan) roomFor(fillers []outlook) float64 {
	var p projection
	room := plan.capacity - plan.firm[week]
	for _, o := range fillers {
		o.project(&o.share.Policy, &p)
		room += p.squeezed(week)
	}
	return room
}

// fittingRetention returns the longest retention with which the fillers stay within room at their present rate, or 0.
func fittingRetention(fillers []outlook, room float64) float64 {
	var p projection
	for _, age := range retentions {
		need, shortens := 0.0, false
		for _, o := range fillers {
			policy := o.share.Policy.keeping(age)
			shortens = shortens || policy != o.share.Policy
			o.inflow.surgeFor = math.Inf(1)
			o.project(&policy, &p)
			if policy.Compact {
				need += p.supported(week)
			} else {
				need += p.level()
			}
		}
		if shortens && need <= room {
			return age
		}
	}
	return 0
}

// fittingBytes returns the highest retention.bytes, in whole MiB, with which the fillers stay within room, or 0. It helps where a disk
// fills between two checks of the records' age.
func fittingBytes(fillers []outlook, room, free float64) int64 {
	const mebibyte = 1 << 20
	var p projection
	var replicas, largest float64
	for _, o := range fillers {
		if o.share.Policy.Compact {
			o.project(&o.share.Policy, &p)
			room -= p.supported(week)
			continue
		}
		for _, r := range o.share.Replicas {
			replicas++
			for _, s := range r.Segments {
				largest = max(largest, float64(s.DiskBytes))
			}
		}
	}
	if replicas == 0 {
		return 0
	}
	each := room / replicas
	if largest > each/6 { // Such a segment may stay until the limit has been written behind it.
		each = min(each, free/replicas)
	}
	limit := min(each/1.2, each-2*mebibyte) // A partition may exceed its limit by a fifth, or 2 MiB.
	return max(int64(limit/mebibyte), 0) * mebibyte
}
