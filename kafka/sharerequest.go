package kafka

import (
	"slices"
	"sync/atomic"
	"time"

	"millrace/access/acl"
	"millrace/engine"
	"millrace/engine/model"
	"millrace/kafka/delivery"
	"millrace/kafka/errcode"
	"millrace/kafka/purgatory"
	"millrace/node/queue"
)

// Share session epochs with a special meaning.
const (
	shareEpochOpen  = 0
	shareEpochClose = -1
)

// shareRequest is a ShareFetch or ShareAcknowledge being answered. It is pooled per loop. The requests behind it on its
// connection wait, since they continue its session.
type shareRequest struct {
	shareState
	loop  *loop
	wait  purgatory.Wait[*engine.Shard] // for the deadline of a long poll or a write
	wake  func()
	woken atomic.Bool // Whether RunOnLoop is posted, which may outlast the request.
}

// shareState is the part of a shareRequest that is reset between requests.
type shareState struct {
	e        *exchange
	fetches  bool // it is a ShareFetch
	epoch    int32
	maxWait  time.Duration
	minBytes int
	maxBytes int
	// batchSize is the maximum number of offsets in one acquired range of the response.
	batchSize int64
	renews    bool

	slots            []shareSlot // ordered by delivery.CompareIDs
	acks             []queue.Ack
	named, forgotten []model.ShardID
	inSession        []model.ShardID

	session  *delivery.Session
	fetch    delivery.Fetch
	deadline int64 // The end of the long poll.
	polls    bool
	caughtUp bool
	failed   bool // some partition cannot be fetched
	busy     bool // the member has to acknowledge before it gets more
	admitted bool // see Admits

	code    int16 // The top-level error code.
	message string
}

// shareSlot is one partition that a request names, or that its session has.
type shareSlot struct {
	id model.ShardID

	acknowledges bool
	acks         part // Its range in shareRequest.acks.
	written      *delivery.Partition
	ticket       delivery.Ticket // 0 if there is no write to wait for.
	ackCode      int16
	ackMessage   string

	fetched           bool
	partition         *delivery.Partition
	place             delivery.Place
	batches, acquired part // Its ranges in shareRequest.fetch.
	code              int16
	message           string
}

// part is the elements [from, to) of a slice.
type part struct{ from, to int }

func (s *shareSlot) pass() {
	if s.partition != nil {
		s.partition.Pass(&s.place)
	}
}

func (l *loop) startShare(e *exchange, fetches bool) {
	f, c := l.newShare(e), e.conn
	f.fetches = fetches
	group, member, ok := f.parse()
	if !ok {
		l.freeShare(f)
		l.closeConn(e, "malformed "+e.api.name+" request")
		return
	}
	c.alone++
	c.share = f
	if f.code == errcode.None {
		f.enterSession(group, member)
	}
	e.forget()
	if f.code != errcode.None {
		l.sendShare(f)
		return
	}
	l.acknowledge(f)
	if f.epoch == shareEpochClose {
		f.session.End()
	}
	if f.fetch.Records > 0 && c.overQuota() {
		f.fetch.Records = 0
	}
	f.fetch.Member, f.deadline = f.session.Member, l.now()+int64(f.confineWait(f.maxWait))
	l.attemptShare(f)
}

// refuse answers the whole request with an error.
func (f *shareRequest) refuse(code int16, message string) {
	if f.code == errcode.None {
		f.code, f.message = code, message
	}
}

// enterSession checks the permission on the group, opens or continues the session, and adds the session's partitions to the
// slots.
func (f *shareRequest) enterSession(group, member []byte) {
	c, service := f.e.conn, f.loop.server.delivery
	session := c.shareSession(group, member)
	if c.session.Restricted() {
		if c.shareGroup != string(group) {
			c.shareGroup = string(group)
		}
		if !c.session.Authorize(acl.Read, acl.Group, c.shareGroup) {
			f.refuse(errcode.GroupAuthorizationFailed, "the user needs an ACL that allows READ on the group")
			return
		}
	}
	var err error
	switch {
	case f.epoch == shareEpochOpen && !f.fetches:
		err = delivery.ErrSessionEpoch
	case f.epoch == shareEpochOpen:
		session, err = service.OpenSession(string(group), string(member), c.session.User())
		if err == nil {
			c.shareSessions = append(slices.DeleteFunc(c.shareSessions, (*delivery.Session).Over), session)
		}
	case session == nil:
		session, err = service.Session(group, member)
	}
	if err == nil && f.epoch != shareEpochOpen && f.epoch != shareEpochClose {
		err = session.Advance(f.epoch)
	}
	if err == nil && f.fetches && f.epoch != shareEpochClose {
		f.inSession, err = session.Update(f.inSession, f.named, f.forgotten)
		f.addSessionSlots()
	}
	f.session = session
	f.refuse(shareError(err))
}

// shareSession returns the session that the connection opened last, if it matches. This fast path needs no lock.
func (c *conn) shareSession(group, member []byte) *delivery.Session {
	if n := len(c.shareSessions); n > 0 {
		if s := c.shareSessions[n-1]; s.Member == string(member) && s.Group.Name == string(group) && !s.Over() {
			return s
		}
	}
	return nil
}

func (f *shareRequest) addSessionSlots() {
	named := len(f.slots)
	for _, id := range f.inSession {
		if i, found := slices.BinarySearchFunc(f.named, id, delivery.CompareIDs); found {
			f.slots[i].fetched = true
		} else {
			f.slots = append(f.slots, shareSlot{id: id, fetched: true})
		}
	}
	if named > 0 && len(f.slots) > named {
		f.sortSlots()
	}
}

func (f *shareRequest) sortSlots() {
	slices.SortFunc(f.slots, func(a, b shareSlot) int { return delivery.CompareIDs(a.id, b.id) })
}

// shareError returns the code and the message for an error of a share request.
func shareError(err error) (code int16, message string) {
	switch err {
	case nil:
		return errcode.None, ""
	case delivery.ErrUnassigned:
		code = errcode.UnknownTopicOrPartition
	case delivery.ErrNoSession:
		code = errcode.ShareSessionNotFound
	case delivery.ErrSessionEpoch:
		code = errcode.InvalidShareSessionEpoch
	case delivery.ErrSessionLimit:
		code = errcode.ShareSessionLimitReached
	case queue.ErrNeverAcquired:
		code = errcode.InvalidRequest
	case queue.ErrNotHeld, queue.ErrRenewDisabled:
		code = errcode.InvalidRecordState
	default:
		code = errcode.Of(err)
	}
	return code, err.Error()
}

func (l *loop) newShare(e *exchange) (f *shareRequest) {
	if n := len(l.shares.free); n > 0 {
		f, l.shares.free = l.shares.free[n-1], l.shares.free[:n-1]
		l.freeBytes -= f.holds()
	} else {
		f = &shareRequest{loop: l}
		f.wait.Owner, f.wake = f, f.post
	}
	f.e = e
	return f
}

func (l *loop) freeShare(f *shareRequest) {
	clear(f.slots)
	f.fetch.Batches.Release()
	f.shareState = shareState{
		slots: f.slots[:0], acks: f.acks[:0], named: f.named[:0], forgotten: f.forgotten[:0], inSession: f.inSession[:0],
		fetch: delivery.Fetch{Acquired: f.fetch.Acquired[:0]},
	}
	if l.chargePool(len(l.shares.free), f.holds()) {
		l.shares.free = append(l.shares.free, f)
	}
}

// holds estimates the memory that the request retains while it is pooled.
func (f *shareRequest) holds() int {
	const slotBytes, otherBytes = 200, 24
	return cap(f.slots)*slotBytes + (cap(f.acks)+cap(f.named)+cap(f.forgotten)+cap(f.inSession)+cap(f.fetch.Acquired))*otherBytes
}
