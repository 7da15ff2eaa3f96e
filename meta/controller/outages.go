package controller

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"millrace/engine/model"
	"millrace/meta/cluster"
)

// An outage is the time for which a replica has been unable to follow its leader, whatever the cause. It begins when the replica is
// outside the ISR, and ends when it is back. It begins anew whenever the replica advances or its broker starts, unless that broker is
// in a crash loop.

// crashLoopStarts is how many starts of a broker within one outage make a crash loop.
const crashLoopStarts = 3

// recordEveryMax bounds the time that an outage loses with a change of the controller.
const recordEveryMax = 10 * time.Second

// outage is the state of one replica outside the ISR. Its times are readings of review.clock.
type outage struct {
	since   time.Duration
	checked time.Duration // when the replica was last known not to have advanced
	epoch   int64         // of its broker
	starts  int32

	leader    int32
	blameless bool // Its leader is a suspect, and nothing else explains it.

	progress  int64 // see Replica.progress; from the last survey
	sampled   bool
	dir       string // empty until a survey has found it
	diskFault bool   // The last survey has found no log, or its disk full or failed.
}

func (o *outage) looping() bool { return o.starts >= crashLoopStarts }

// length counts only the time that is certain, so a replica is never judged without a look at its log.
func (o *outage) length() time.Duration { return o.checked - o.since }

func (o *outage) restart(now time.Duration) {
	o.since = now
	o.checked = now
}

// resume takes over the outages that earlier controllers have recorded.
func (h *Healer) resume(recorded cluster.Outages, now time.Duration) {
	h.clockOffset = recorded.Clock - now
	h.resumedAt = recorded.Clock
	h.stranded = map[replicaID]string{}
	h.avoided = map[failure]time.Duration{}
	h.outages = map[replicaID]*outage{}
	h.refills = map[int32]bool{}
	for _, o := range recorded.List {
		if len(o.IDs) == 0 {
			h.refills[o.Broker.NodeID] = true
		}
		for _, id := range o.IDs {
			h.outages[replicaID{ShardID: id, broker: o.Broker.NodeID}] = &outage{
				since:   o.Since,
				checked: o.Since,
				epoch:   o.Broker.Epoch,
				starts:  o.Starts,
			}
		}
	}
}

// trackOutages updates the outages from the cluster state.
func (r *review) trackOutages() {
	outages := make(map[replicaID]*outage, len(r.census.behind))
	for _, id := range r.census.behind {
		b := r.holder(id.broker)
		o := r.outages[id]
		if o == nil {
			o = &outage{epoch: b.Epoch}
			o.restart(r.clock)
		}
		outages[id] = o

		if o.epoch != b.Epoch {
			o.epoch = b.Epoch
			o.starts++
			if !o.looping() { //rule: a crash loop does not restart the delay; off: true
				o.restart(r.clock)
			}
		}
		if !r.settings.Enabled && !b.Fenced { // Without surveys, nothing is known against it.
			*o = outage{epoch: b.Epoch}
			o.restart(r.clock)
		}
		if b.Fenced || o.looping() {
			o.checked = r.clock
		}

		if _, p := r.image.Partition(id.ShardID); p.Leader != o.leader {
			o.leader = p.Leader
			r.setBlameless(o, false)
		}
	}
	r.outages = outages
}

// holder returns a broker that has replicas. One that an operator has unregistered counts as lost.
func (r *review) holder(id int32) *cluster.Broker {
	if b := r.image.Broker(id); b != nil {
		return b
	}
	return &cluster.Broker{NodeID: id, Fenced: true, Lost: true}
}

// needsSurvey reports whether a running broker has an outage that has outlasted an ordinary catch-up.
func (r *review) needsSurvey() bool {
	for id, o := range r.outages {
		if r.image.Live(id.broker) && r.clock-o.since >= r.surveyEvery() {
			return true
		}
	}
	return false
}

// judgeProgress updates the outages of running brokers from a survey. Replicas take turns at a busy disk, a link or a throttle, so
// progress of one counts for all in its directory.
func (r *review) judgeProgress(l *layout) {
	advancing := map[int]bool{} // by disk
	for id, o := range r.outages {
		if log, found := l.logs[id]; found && o.sampled && log.progress() > o.progress {
			advancing[log.disk] = true
		}
	}

	for id, o := range r.outages {
		if _, answered := l.survey[id.broker]; !answered { // A broker that is too busy to answer may well advance.
			continue
		}

		log, found := l.logs[id]
		unwritable := !found || l.Disks[log.disk].Failed
		o.diskFault = unwritable || l.dirs[log.disk].SpareBytes <= 0
		switch {
		case unwritable:
			o.checked = r.clock
		case advancing[log.disk]: //rule: a replica that advances is not replaced; off: false
			r.excuse(id, o)
		case o.sampled:
			o.checked = r.clock
		}

		if found {
			o.progress = log.progress()
			o.sampled = true
			o.dir = l.dirs[log.disk].Path
		}
	}
}

// excuse begins the outage of a replica that is merely slow anew. A crash loop is over once its broker has run for the delay.
func (r *review) excuse(id replicaID, o *outage) {
	if r.now-r.sightings[id.broker].since >= r.settings.Delay {
		o.starts = 0
	}
	if !o.looping() {
		o.restart(r.clock)
	}
}

// overdue reports whether a replica has been unable to follow for the delay, and is to blame for that.
func (r *review) overdue(id model.ShardID, broker int32) bool {
	o := r.outages[replicaID{ShardID: id, broker: broker}]
	return o != nil && !o.blameless && r.patience(broker, o) == 0
}

// patience returns for how much longer a replica is waited for.
func (r *review) patience(broker int32, o *outage) time.Duration {
	if r.holder(broker).Lost {
		return 0
	}
	return max(r.settings.Delay-o.length(), 0) //rule: self-healing waits for a node's return; off: 0
}

// recordOutages adds the outages to the decision if the cluster state is out of date. It leaves out short ones, so that an ordinary
// restart writes little, and those of lost brokers, which the state has already.
func (r *review) recordOutages() {
	every := min(r.settings.Delay/10, recordEveryMax)
	recorded := r.image.Outages
	if r.image.Level < cluster.LevelOutages || r.clock-max(recorded.Clock, r.recordChecked) < every {
		return
	}
	r.recordChecked = r.clock

	type key struct {
		broker cluster.Session
		starts int32
		since  time.Duration
	}
	groups := map[key][]model.ShardID{}
	expiring := false
	for _, id := range r.census.behind {
		o := r.outages[id]
		// A new controller keeps an inherited outage on record until its surveys have judged it.
		lasting := o.length() >= every || o.since+every <= r.resumedAt
		if r.settings.Enabled && lasting && !r.holder(id.broker).Lost {
			k := key{broker: cluster.Session{NodeID: id.broker, Epoch: o.epoch}, starts: o.starts, since: o.since}
			groups[k] = append(groups[k], id.ShardID)
			expiring = expiring || recorded.Clock-o.since < r.settings.Delay
		}
	}

	list := r.refillRecords()
	byBrokerAndAge := func(a, b key) int {
		return cmp.Or(cmp.Compare(a.broker.NodeID, b.broker.NodeID), cmp.Compare(a.since, b.since), cmp.Compare(a.starts, b.starts))
	}
	for _, k := range slices.SortedFunc(maps.Keys(groups), byBrokerAndAge) {
		list = append(list, cluster.Outage{Broker: k.broker, Starts: k.starts, Since: k.since, IDs: groups[k]})
	}

	switch {
	case !slices.EqualFunc(list, recorded.List, equalOutages):
		r.Outages = &cluster.Outages{Clock: r.clock, List: list}
	case expiring:
		r.Outages = &cluster.Outages{Clock: r.clock}
	}
}

func equalOutages(a, b cluster.Outage) bool {
	return a.Broker == b.Broker && a.Starts == b.Starts && a.Since == b.Since && slices.Equal(a.IDs, b.IDs)
}
