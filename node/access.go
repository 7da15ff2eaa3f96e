package node

import (
	"context"
	"sync"
	"time"

	"millrace/access/acl"
	"millrace/meta/cluster"
)

// authorized reports whether the session may perform its operation on topic, which is nil if the topic does not exist. A
// missing topic is authorized by the requested name, so that a denial does not reveal whether it exists. An unknown id has no
// name to check, and passes.
func (r *TopicRef) authorized(topic *cluster.Topic) bool {
	if topic != nil {
		return r.Session.Authorize(r.Operation, acl.Topic, topic.Name)
	}
	return r.ByID || r.Session.Authorize(r.Operation, acl.Topic, string(r.Name[:min(len(r.Name), acl.NameBytesMax+1)]))
}

// admits is TopicRef.authorized, with read and write grants cached in the view. v is nil for an unknown topic.
func (v *topicView) admits(ref *TopicRef) bool {
	if ref.Session == nil {
		return false
	}
	if v == nil {
		return ref.authorized(nil)
	}
	if ref.Operation != acl.Read && ref.Operation != acl.Write {
		return ref.authorized(v.topic)
	}
	stamp, granted := ref.Session.Stamp(), &v.granted[ref.Operation-acl.Read]
	if *granted != stamp && ref.authorized(v.topic) {
		*granted = stamp
	}
	return *granted == stamp
}

const loginCatchUpMax = 500 * time.Millisecond

// loginBarrier lets a login see the passwords that other nodes have acknowledged. Concurrent logins share one Raft barrier.
type loginBarrier struct {
	node    *Node
	mu      sync.Mutex // held over the barrier
	covered time.Time  // When the last barrier started.
}

func (b *loginBarrier) pass(ctx context.Context) {
	if !b.node.Clustered() || b.node.CutOff() {
		return
	}
	arrived := time.Now()
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.covered.After(arrived) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), loginCatchUpMax)
		defer cancel()
		b.covered = time.Now()
		_ = b.node.Raft.Barrier(ctx) // without a quorum, the users that this node knows can still log in
	}
}
