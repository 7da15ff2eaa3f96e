package access

import (
	"testing"
	"time"
)

// kafka-python loses a refusal that arrives together with the end of the stream.
func TestS06ConnectionOutlivesTheRefusal(t *testing.T) {
	f := start(t, "connections.max.reauth.ms=3600000")
	first, renewing, began := f.dial(), f.as("alice"), time.Now()
	f.codes(logIn(first, "alice", "wrong"), 58)
	f.codes(logIn(renewing, "alice", "wrong"), 58)
	first.MustClose()
	f.equal(time.Since(began) >= time.Second, true)
	renewing.MustClose()
}
