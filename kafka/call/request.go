// Package call is what the dispatcher and the handlers of Kafka APIs share: one kind of handler and its request.
// Produce and Fetch, which run on the event loops, do not use it.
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

// Handler answers a request on a worker and may block. The response is encoded in the request's version. nil closes
// the connection; Pending promises one call of Reply.
type Handler func(*Request) kmsg.Response

// Pending is the response of a handler that answers later, without holding a worker.
type Pending struct{ kmsg.Response }

// Request is one decoded request. Its handler owns it.
type Request struct {
	Ctx        context.Context // ends when the server stops
	Version    int16
	Body       kmsg.Request
	ClientID   string
	Listener   string        // that the connection came in by
	Remote     string        // host:port
	Connection uint64        // tells the connections of this broker apart
	Session    *auth.Session // nil on a broker without security
	Operation  acl.Operation // that the API needs
	Lookup     node.Lookup
	Quota      *quota.Client
	Transport

	Throttle   quota.Throttle // how long the client has to wait
	ReplyBytes int            // the handler's estimate of a large response
}

// Transport is the way back to the client.
type Transport interface {
	// Reply sends the response that was Pending, from any goroutine.
	Reply(kmsg.Response)
	// Reserve waits until a response that describes so many partitions may be built. A handler calls it at most once,
	// and returns nil if it fails.
	Reserve(partitions int) bool
	// Own returns a bytes field of Body in memory that outlives the frame.
	Own(field []byte) []byte
	// Forget releases the frame and its share of queued.max.request.bytes before a long wait. Only the fields that went
	// through Own stay valid.
	Forget()
}

// Bounds of the time that a request may ask the broker to take over it.
const (
	timeoutMin = time.Second
	timeoutMax = 5 * time.Minute
)

// Deadline bounds a proposal by what the client asked for. A time that is too short to do anything in is
// lengthened, since the change would be made all the same and only the answer lost.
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
	}
	return p, state, errcode.Of(err)
}

// Mutates counts changes of partitions against the client's quota of them, and returns whether they may be made. Versions
// before strictFrom do not know that they may not: only their clients have to wait. What is refused for another reason is
// no change.
func (r *Request) Mutates(partitions int, strictFrom int16) bool {
	if partitions == 0 {
		return true
	}
	wait, ok := r.Quota.Mutate(partitions, r.Version >= strictFrom)
	r.Throttle.Add(wait, cluster.ControllerMutationRate)
	return ok
}
