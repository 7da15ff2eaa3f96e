package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/call"
	"millrace/kafka/layout"
)

// Keys that the core treats apart.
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
	onLoop   class = iota // walked in place on the event loop, allocates nothing
	onWorker              // answered by a call.Handler; may block
)

// api is one row of the table of what is answered. min and max are advertised as they stand here.
type api struct {
	key      int16
	name     string
	min, max int16
	flexible int16 // first version with compact types and tagged fields
	class    class
	needs    right
	start    func(l *loop, x *exchange) // onLoop only
	handle   call.Handler               // onWorker only
	inPlace  func() kmsg.Request        // makes a body that reads the frame in place; nil: kmsg decodes it
	waits    bool                       // for its group, so its time is not that of a slow request
	request  *layout.Layout             // onWorker only: what a request of this kind holds
	note     string                     // what stands in the protocol table of the docs
}

// flexibleIn tells whether the API has compact types and tagged fields in a version.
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
