package replica

import (
	"slices"

	"millrace/engine/model"
	"millrace/meta/cluster"
)

// A broker whose disk hangs cannot apply the cluster state, so it does not learn who has taken its partitions. The rules in this
// file say what its peers tell it, and how much of that it passes on to clients.

// Successor is another broker that leads a partition of which a fenced one has a replica.
type Successor struct {
	ID            model.ShardID
	Leader, Epoch int32
}

// Succession is a peer's answer to a fenced broker. The zero value says nothing.
type Succession struct {
	Version    uint64 // of the peer's cluster state
	Successors []Successor
}

// SuccessionOf returns the answer to a broker that has heard of the cluster state up to a version. It says nothing unless the
// peer has a lease, and a newer state in which that broker is fenced.
func SuccessionOf(image *cluster.Image, leased bool, asker int32, heard uint64) (s Succession) {
	if !leased || //rule: successors need a lease; off: false
		image.Version <= heard || //rule: successors need a newer state; off: false
		image.Live(asker) { //rule: successors only for a fenced broker; off: false
		return s
	}

	s.Version = image.Version
	for topic := range image.Topics {
		for i := range topic.Partitions {
			p := &topic.Partitions[i]
			hasLeader := p.Leader >= 0 //rule: successors lead; off: true
			// A partition in epoch 0 has never changed its leader.
			if hasLeader && p.LeaderEpoch > 0 && slices.Contains(p.Replicas, asker) {
				id := model.ShardID{Topic: topic.ID, Partition: int32(i)}
				s.Successors = append(s.Successors, Successor{ID: id, Leader: p.Leader, Epoch: p.LeaderEpoch})
			}
		}
	}
	return s
}

// Hearsay is the newest Succession that a broker has been told. It is immutable, and the zero value knows nothing.
type Hearsay struct {
	version    uint64
	successors map[model.ShardID]Successor
}

// Heard returns the version of the newest cluster state that a broker with this image knows of.
func (h *Hearsay) Heard(image *cluster.Image) uint64 { return max(h.version, image.Version) }

// With returns what is known after an answer. One from a peer that is behind changes nothing.
func (h *Hearsay) With(image *cluster.Image, s Succession) *Hearsay {
	if s.Version <= h.Heard(image) { //rule: hearsay never goes back; off: false
		return h
	}

	next := &Hearsay{version: s.Version, successors: make(map[model.ShardID]Successor, len(s.Successors))}
	for _, successor := range s.Successors {
		next.successors[successor.ID] = successor
	}
	return next
}

// Successor returns the leader to name in place of the one in p, if there is a newer one. It must be live in the image, because
// Metadata has the addresses of no others.
func (h *Hearsay) Successor(image *cluster.Image, id model.ShardID, p *cluster.Partition) (s Successor, ok bool) {
	s, ok = h.successors[id]
	return s, ok &&
		s.Epoch > p.LeaderEpoch && //rule: a successor has a newer epoch; off: true
		image.Live(s.Leader) //rule: a successor has an address; off: true
}
