// Package call defines the requests that a connection sends to the coordinator or to another loop, and their responses.
// They work the same way within a process and between nodes. Package mqtt encodes and routes them.
package call

import (
	"strings"
	"time"

	"millrace/mqtt/session"
	"millrace/mqtt/stored"
	"millrace/node/auth"
)

// Timeout limits a call to the controller. Long polls are answered well within it.
const Timeout = 10 * time.Second

// GroupsMax limits the number of shared groups. Beyond it, OpTake for a new group is answered with Full.
const GroupsMax = 10_000

// Op is the operation that a Request asks for. Every operation is idempotent. The values are part of the protocol between
// nodes.
type Op uint8

// The operations. The loop at Session.Holder serves OpEvict. The coordinator serves the others, which but for OpAdmit all carry
// ClientID and Session.Token. Each comment lists the further fields of the request and, after the arrow, those of the response.
const (
	OpEvict    Op = iota + 4 // Session.Token
	OpAcquire                // Session, Clean, Evicted -> Session, Claims, Allowance
	OpSave                   // Session.Body, Positions to copy -> Messages
	OpRelease                // Session, Clean to discard the will
	OpRetained               // Filter, From, Positions -> Messages, From
	OpTake                   // Filter, Window, Wait -> Messages
	OpSettle                 // Filter, Positions, Missed
	OpLeave                  // Filter
	OpAmend                  // Session.Body, which is an amendment
	OpAdmit                  // Names -> Refused, Allowance
)

// NameCost returns what a retained message counts against an allowance: the most that its name adds to the retained index.
func NameCost(name []byte) int64 { return int64(64 + len(name)) }

// Status is the outcome of a request. The values are part of the protocol between nodes.
type Status uint8

// The outcomes.
const (
	OK      Status = iota
	Retry          // The request cannot be served now or by this node. It may or may not have taken effect.
	Gone           // The topic or session was deleted, or the caller canceled the call.
	Full           // A disk is full or has failed, or a limit has been reached.
	Fenced         // The caller does not hold the session.
	Held           // Another connection holds the session.
	_              // Unused.
	Loading        // The retained messages will take a while. Only an Impatient request gets this.
)

// Request is a call's argument. The call copies it, but the bytes that it refers to must not change afterwards.
type Request struct {
	Op        Op
	Repeated  bool // An earlier attempt may have been served.
	Wait      bool // The request is a long poll.
	Impatient bool // See Loading.

	ClientID string // The SessionKey.
	Session  session.Record
	Clean    bool
	Evicted  uint64 // The token of a connection that is known to be closed, or 0.

	Filter    string
	From      string
	Positions []stored.Position
	Missed    []stored.Position // Those of Positions whose records were deleted before they could be sent.
	Covered   []stored.Position // Retained messages that records below these have replaced are not wanted.
	Window    int
	Names     [][]byte // The names of retained messages that are about to be published.
}

// Response is a call's result.
type Response struct {
	Status   Status
	Session  session.Record
	Claims   stored.ClaimTimes
	Messages []Reference
	From     string // The name at which the retained messages continue, or empty after the last.

	Refused   []int // The indexes, in rising order, of those of Request.Names for which the retained index has no room.
	Allowance int64 // The NameCost up to which the calling loop may now publish retained messages without OpAdmit.
}

// Reference identifies a message that the coordinator assigns to a subscriber.
type Reference struct {
	Position stored.Position
	QoS      byte
	Retain   bool
}

// Caller sends requests from a loop. done runs on that loop, which by then knows every topic that the response mentions.
type Caller interface {
	// Call sends a request once.
	Call(q *Request, done func(*Response))
	// Ask repeats a request until it has a definite result. If *cancelled becomes true first, the result is Gone.
	// cancelled may be nil.
	Ask(q *Request, cancelled *bool, done func(*Response))
}

// SessionKey returns the key under which the coordinator knows a session. It includes the user, so that nobody can take
// over, block or detect another user's session. The separator is NUL, which a client ID cannot contain.
func SessionKey(clientID, user string) string {
	if user == auth.Anonymous {
		return clientID
	}
	return clientID + "\x00" + user
}

// SplitSessionKey reverses SessionKey.
func SplitSessionKey(key string) (clientID, user string) {
	if clientID, user, ok := strings.Cut(key, "\x00"); ok {
		return clientID, user
	}
	return key, auth.Anonymous
}
