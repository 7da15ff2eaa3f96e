package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/call"
	"millrace/kafka/layout"
)

// API keys that the dispatcher treats specially.
const (
	keyProduce              = 0
	keyFetch                = 1
	keyListOffsets          = 2
	keyMetadata             = 3
	keyOffsetFetch          = 9
	keyFindCoordinator      = 10
	keySaslHandshake        = 17
	keyApiVersions          = 18
	keyInitProducerID       = 22
	keyOffsetForLeaderEpoch = 23
	keySaslAuthenticate     = 36
)

// class says where an API runs.
type class uint8

const (
	onLoop   class = iota // Parsed in place on the event loop, without allocating.
	onWorker              // Answered by a call.Handler, which may block.
)

// api is one row of the table of supported APIs. min and max are the versions that Kafka 4 has; oldclients.go adds older ones.
type api struct {
	key      int16
	name     string
	min, max int16
	flexible int16 // first version with compact types and tagged fields
	class    class
	needs    right
	start    func(l *loop, x *exchange) // onLoop only
	handle   call.Handler               // onWorker only
	inPlace  func() kmsg.Request        // Makes a body that parses the frame in place; nil if kmsg decodes it.
	waits    bool                       // Whether it waits for a coordinator, and so is never logged as slow.
	overlaps bool                       // See pipeline.go.
	old      *api                       // onLoop only: the row of the versions below min; see oldrequest.go.
	rewrites bool                       // Whether it is such a row.
	request  *layout.Layout             // onWorker only: for estimating a request's memory.
	note     string                     // The note in the table of docs/reference/protocol.md.
}

// flexibleIn reports whether the API has compact types and tagged fields in a version.
func (a *api) flexibleIn(version int16) bool { return a.flexible >= 0 && version >= a.flexible }

// newBody returns an empty request of a version.
func (a *api) newBody(version int16) (body kmsg.Request) {
	if a.inPlace != nil {
		body = a.inPlace()
	} else {
		body = kmsg.RequestForKey(a.key)
	}
	body.SetVersion(version)
	return body
}
