package controller

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"millrace/engine/model"
	"millrace/meta/cluster"
)

// A standstill is the time for which a replica has been unable to follow its leader, whatever the cause. It begins when the replica is
// outside the ISR, and ends when it is back. It begins anew whenever the replica advances or its broker starts, unless that broker is
// in a crash loop.

// crashLoopStarts is how many starts of a broker within one standstill make a crash loop.
const crashLoopStarts = 3

// recordEveryMax bounds the time that a standstill loses with a change of the controller.
const recordEveryMax = 10 * time.Second

// standstill is the state of one replica outside the ISR. Its times are readings of review.clock.
type standstill struct {
	since   time.Duration
	checked time.Duration // when the replica was last known not to have advanced
	epoch   int64         // of its broker
	starts  int32

	leader    int32
	blameless bool // Its leader is blamed, and nothing else explains it.

	progress  int64 // see Replica.progress; from the last survey
	sampled   bool
	dir       string // empty until a survey has found it
	diskFault bool   // The last survey has found no log, or its disk full or failed.
}

func (s *standstill) looping() bool { return s.starts >= crashLoopStarts }

// length counts only the time that is certain, so a replica is never judged without a look at its log.
func (s *standstill) length() time.Duration { return s.checked - s.since }

func (s *standstill) restart(now time.Duration) {
	s.since = now
	s.checked = now
}

// resume takes over the standstills that earlier controllers have recorded.
func (h *Healer) resume(recorded cluster.Standstills, now time.Duration) {
	h.clockOffset = recorded.Clock - now
	h.resumedAt = recorded.Clock
	h.undeletable = map[replicaID]string{}
	h.avoided = map[failure]time.Duration{}
	h.standstills = map[replicaID]*standstill{}
	h.refills = map[int32]bool{}
	for _, s := range recorded.List {
		if len(s.IDs) == 0 {
			h.refills[s.Broker.NodeID] = true
		}
		for _, id := range s.IDs {
			h.standstills[replicaID{ShardID: id, broker: s.Broker.NodeID}] = &standstill{
				since:   s.Since,
				checked: s.Since,
				epoch:   s.Broker.Epoch,
				starts:  s.Starts,
			}
		}
	}
}

// trackStandstills updates the standstills from the cluster state.
func (r *review) trackStandstills() {
	standstills := make(map[replicaID]*standstill, len(r.census.behind))
	for _, id := range r.census.behind {
		b := r.holder(id.broker)
		s := r.standstills[id]
		if s == nil {
			s = &standstill{epoch: b.Epoch}
			s.restart(r.clock)
		}
		standstills[id] = s

		if s.epoch != b.Epoch {
			s.epoch = b.Epoch
			s.starts++
			if !s.looping() { //rule: a crash loop does not restart the delay; off: true
				s.restart(r.clock)
			}
		}
		if !r.settings.Enabled && !b.Fenced { // Without surveys, nothing is known against it.
			*s = standstill{epoch: b.Epoch}
			s.restart(r.clock)
		}
		if b.Fenced || s.looping() {
			s.checked = r.clock
		}

		if _, p := r.image.Partition(id.ShardID); p.Leader != s.leader {
			s.leader = p.Leader
			r.setBlameless(s, false)
		}
	}
	r.standstills = standstills
}

// holder returns a broker that has replicas. One that an operator has unregistered counts as lost.
func (r *review) holder(id int32) *cluster.Broker {
	if b := r.image.Broker(id); b != nil {
		return b
	}
	return &cluster.Broker{NodeID: id, Fenced: true, Lost: true}
}

// needsSurvey reports whether a running broker has a standstill that has outlasted an ordinary catch-up.
func (r *review) needsSurvey() bool {
	for id, s := range r.standstills {
		if r.image.Live(id.broker) && r.clock-s.since >= r.surveyEvery() {
			return true
		}
	}
	return false
}

// judgeProgress updates the standstills of running brokers from a survey. Replicas take turns at a busy disk, a link or a throttle, so
// progress of one counts for all in its directory.
func (r *review) judgeProgress(l *layout) {
	advancing := map[int]bool{} // by disk
	for id, s := range r.standstills {
		if log, found := l.logs[id]; found && s.sampled && log.End > s.progress {
			advancing[log.disk] = true
		}
	}

	for id, s := range r.standstills {
		if _, answered := l.survey[id.broker]; !answered { // A broker that is too busy to answer may well advance.
			continue
		}

		log, found := l.logs[id]
		unwritable := !found || l.Disks[log.disk].Failed
		s.diskFault = unwritable || l.dirs[log.disk].SpareBytes <= 0
		switch {
		case unwritable:
			s.checked = r.clock
		case advancing[log.disk]: //rule: a replica that advances is not replaced; off: false
			r.excuse(id, s)
		case s.sampled:
			s.checked = r.clock
		}

		if found {
			s.progress = log.End
			s.sampled = true
			s.dir = l.dirs[log.disk].Path
		}
	}
}

// excuse begins the standstill of a replica that is merely slow anew. A crash loop is over once its broker has run for the delay.
func (r *review) excuse(id replicaID, s *standstill) {
	if r.now-r.sightings[id.broker].since >= r.settings.Delay {
		s.starts = 0
	}
	if !s.looping() {
		s.restart(r.clock)
	}
}

// overdue reports whether a replica has been unable to follow for the delay, and is to blame for that.
func (r *review) overdue(id model.ShardID, broker int32) bool {
	s := r.standstills[replicaID{ShardID: id, broker: broker}]
	return s != nil && !s.blameless && r.patience(broker, s) == 0
}

// patience returns for how much longer a replica is waited for.
func (r *review) patience(broker int32, s *standstill) time.Duration {
	if r.holder(broker).Lost {
		return 0
	}
	return max(r.settings.Delay-s.length(), 0) //rule: self-healing waits for a node's return; off: 0
}

// recordStandstills adds the standstills to the decision if the cluster state is out of date. It leaves out short ones, so that an ordinary
// restart writes little, and those of lost brokers, which the state has already.
func (r *review) recordStandstills() {
	every := min(r.settings.Delay/10, recordEveryMax)
	recorded := r.image.Standstills
	if r.clock-max(recorded.Clock, r.recordChecked) < every {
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
		s := r.standstills[id]
		// A new controller keeps an inherited standstill on record until its surveys have judged it.
		lasting := s.length() >= every || s.since+every <= r.resumedAt
		if r.settings.Enabled && lasting && !r.holder(id.broker).Lost {
			k := key{broker: cluster.Session{NodeID: id.broker, Epoch: s.epoch}, starts: s.starts, since: s.since}
			groups[k] = append(groups[k], id.ShardID)
			expiring = expiring || recorded.Clock-s.since < r.settings.Delay
		}
	}

	list := r.refillRecords()
	byBrokerAndAge := func(a, b key) int {
		return cmp.Or(cmp.Compare(a.broker.NodeID, b.broker.NodeID), cmp.Compare(a.since, b.since), cmp.Compare(a.starts, b.starts))
	}
	for _, k := range slices.SortedFunc(maps.Keys(groups), byBrokerAndAge) {
		list = append(list, cluster.Standstill{Broker: k.broker, Starts: k.starts, Since: k.since, IDs: groups[k]})
	}

	switch {
	case !slices.EqualFunc(list, recorded.List, equalStandstills):
		r.Standstills = &cluster.Standstills{Clock: r.clock, List: list}
	case expiring:
		r.Standstills = &cluster.Standstills{Clock: r.clock}
	}
}

func equalStandstills(a, b cluster.Standstill) bool {
	return a.Broker == b.Broker && a.Starts == b.Starts && a.Since == b.Since && slices.Equal(a.IDs, b.IDs)
}
