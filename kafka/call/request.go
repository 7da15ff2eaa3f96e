// Package call defines the handler and request types that the dispatcher shares with the handlers of Kafka APIs. Produce and
// Fetch, which run on the event loops, do not use it.
package call

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/engine"
	"millrace/kafka/errcode"
	"millrace/meta/cluster"
	"millrace/node"
	"millrace/node/auth"
	"millrace/node/quota"
)

// Handler answers a request on a worker and may block. The response is encoded in the request's version. Returning nil closes
// the connection. Returning Pending commits the handler to calling Reply exactly once.
type Handler func(*Request) kmsg.Response

// Pending is the response of a handler that answers later, without holding a worker.
type Pending struct{ kmsg.Response }

// Request is one decoded request. Its handler owns it.
type Request struct {
	Ctx        context.Context // Canceled when the server stops.
	Version    int16
	Body       kmsg.Request
	ClientID   string
	Listener   string        // The listener that accepted the connection.
	Remote     string        // host:port
	Connection uint64        // Unique among this broker's connections.
	Session    *auth.Session // nil on a broker without security
	Operation  acl.Operation // The ACL operation that the API requires.
	Lookup     node.Lookup
	Quota      *quota.Client
	Transport

	Throttle   quota.Throttle // how long the client has to wait
	ReplyBytes int            // The handler's estimate of the response size, if it is large.
}

// Transport gives a handler access to the connection and the memory of its request.
type Transport interface {
	// Reply sends the response that was Pending, from any goroutine.
	Reply(kmsg.Response)
	// Reserve waits until there is memory for a response that describes the given number of partitions. A handler calls it at
	// most once, and returns nil if it fails.
	Reserve(partitions int) bool
	// Own returns a bytes field of Body in memory that outlives the frame.
	Own(field []byte) []byte
	// Forget releases the frame and its part of queued.max.request.bytes before a long wait. Only the fields that went
	// through Own stay valid.
	Forget()
}

// Limits on the timeout that a request may specify.
const (
	timeoutMin = time.Second
	timeoutMax = 5 * time.Minute
)

// Deadline returns a context with the client's timeout, for a Raft proposal. A very short timeout is raised to timeoutMin,
// since the change would be applied anyway and only the response would be lost.
func (r *Request) Deadline(milliseconds int32) (context.Context, context.CancelFunc) {
	d := min(max(time.Duration(milliseconds)*time.Millisecond, timeoutMin), timeoutMax)
	return context.WithTimeout(r.Ctx, d)
}

// Locate returns a partition that this broker leads with its state, or the code that says why it cannot be used.
// knownEpoch is the client's leader epoch, -1 for none.
func (r *Request) Locate(topic string, index, knownEpoch int32) (p node.Partition, state engine.State, code int16) {
	p, err := r.Lookup.Partition(r.Topic(topic), index)
	if err == nil {
		state, err = p.State(knownEpoch)
	} else if err == node.ErrNotLeader && knownEpoch >= 0 && knownEpoch != p.LeaderEpoch {
		return p, state, r.refuseEpoch(topic, index, knownEpoch)
	}
	return p, state, errcode.Of(err)
}

// refuseEpoch returns the code for a client whose leader epoch differs from that of a broker which does not lead. A replica says
// which of the two is behind, since it may be the new leader and not know it yet (KIP-320).
func (r *Request) refuseEpoch(topic string, index, knownEpoch int32) int16 {
	switch p, err := r.Lookup.AnyReplica(r.Topic(topic), index); {
	case err != nil:
		return errcode.Of(err)
	case knownEpoch < p.LeaderEpoch:
		return errcode.FencedLeaderEpoch
	}
	return errcode.UnknownLeaderEpoch
}

// Mutates charges partition changes to the client's mutation quota and reports whether they may proceed. Versions before
// strictFrom have no error for an exceeded quota, so their changes proceed and the client is only throttled. Pass 0 for a
// change that is refused for another reason.
func (r *Request) Mutates(partitions int, strictFrom int16) bool {
	if partitions == 0 {
		return true
	}
	wait, ok := r.Quota.Mutate(partitions, r.Version >= strictFrom)
	r.Throttle.Add(wait, cluster.ControllerMutationRate)
	return ok
}
