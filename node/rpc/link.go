package rpc

import (
	"context"
	"errors"
	"fmt"
	"time"

	"millrace/meta/cluster"
)

// silenceTimeout is how long a link with pending calls may go without a response or other progress before it is closed. A long
// poll must finish well within it.
const silenceTimeout = 10 * time.Second

// idleTimeout closes a link that has had no call. Otherwise one question to all nodes would leave a link to each for good.
const idleTimeout = time.Minute

// link carries this node's calls to one peer. It is dialed for the first call, and again for the first after it was closed.
type link struct {
	endpoint *Endpoint
	id       LinkID
	node     int32
	standing standing
	outbox   *outbox
	cancel   context.CancelFunc

	// Guarded by Endpoint.mu.
	lastID   uint64
	pending  map[uint64]pending // nil once closed
	heard    time.Time          // time of the last response or progress, or when the wait for one began
	watchdog *time.Timer
}

// pending is a call that waits for its response.
type pending interface {
	newResponse() any
	// complete does not block. version is that of the callee's cluster state.
	complete(response any, version uint64, err error)
}

// standing is the part of the cluster state that a link depends on. The link is closed when it changes.
type standing struct {
	epoch int64
	live  bool
}

func standingOf(image *cluster.Image, nodeID int32) standing {
	var s standing
	if b := image.Broker(nodeID); b != nil {
		s.epoch, s.live = b.Epoch, !b.Fenced
	}
	return s
}

// send queues a request. Unless it returns an error, p is completed once.
func (e *Endpoint) send(nodeID int32, h Header, request any, p pending) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	now, k := standingOf(e.o.Image(), nodeID), e.links[nodeID]
	switch {
	case e.closed:
		return ErrGone
	case e.links == nil:
		return retryError{errors.New("this node has not joined a cluster")}
	case k == nil:
		k = e.openLocked(nodeID, now)
	case k.standing != now:
		k.closeLocked(errStanding)
		k = e.openLocked(nodeID, now)
	}
	if len(k.pending) == 0 {
		k.heard = time.Now()
	}
	k.lastID++
	h.Link, h.ID, k.pending[k.lastID] = k.id, k.lastID, p
	k.outbox.put(h, request)
	return nil
}

func (e *Endpoint) openLocked(nodeID int32, now standing) *link {
	ctx, cancel := context.WithCancel(e.ctx)
	e.newest.Serial++
	k := &link{endpoint: e, id: e.newest, node: nodeID, standing: now, outbox: newOutbox(), cancel: cancel, pending: map[uint64]pending{}}
	k.watchdog, e.links[nodeID] = time.AfterFunc(silenceTimeout, k.checkSilence), k
	e.running.Go(func() {
		d := e.dial(ctx, nodeID)
		if d.relayed {
			e.running.Go(func() { e.closeWhenDirect(ctx, nodeID, d.conn) })
		}
		err := d.err
		if err == nil {
			err = exchange(ctx, d.conn, k.outbox, k.receive, k.noteProgress)
			err = fmt.Errorf("the link ended: %w", err)
		}
		e.mu.Lock()
		defer e.mu.Unlock()
		k.closeLocked(err)
	})
	return k
}

func (k *link) receive(h Header, body Body) (err error) {
	k.endpoint.mu.Lock()
	p := k.pending[h.ID]
	delete(k.pending, h.ID)
	k.heard = time.Now()
	k.endpoint.mu.Unlock()
	switch {
	case p == nil:
		return fmt.Errorf("received a response to call %d, which is not pending", h.ID)
	case h.Retry:
		p.complete(nil, 0, retryError{errors.New(h.Error)})
	case h.Failed:
		p.complete(nil, 0, errors.New(h.Error))
	default:
		response := p.newResponse()
		if err = body(response); err != nil {
			err = retryError{err}
		}
		p.complete(response, h.Version, err)
	}
	return err
}

// noteProgress is called while a response is slow to arrive, or the peer reports that a request is still arriving.
func (k *link) noteProgress() {
	k.endpoint.mu.Lock()
	defer k.endpoint.mu.Unlock()
	k.heard = time.Now()
	k.endpoint.progressed = k.heard
}

func (k *link) checkSilence() {
	k.endpoint.mu.Lock()
	defer k.endpoint.mu.Unlock()
	// A handler on a goroutine may be silent for as long as its context lasts.
	switch left := max(silenceTimeout, k.endpoint.o.Timeout) - time.Since(k.heard); {
	case k.pending == nil:
	case len(k.pending) == 0 && time.Since(k.heard) > idleTimeout:
		k.closeLocked(nil)
	case len(k.pending) == 0:
		k.watchdog.Reset(silenceTimeout)
	case left > 0:
		k.watchdog.Reset(left)
	default:
		k.closeLocked(errSilent)
	}
}

func (k *link) closeLocked(cause error) {
	if k.pending == nil {
		return
	}
	delete(k.endpoint.links, k.node)
	k.cancel()
	k.watchdog.Stop()
	for _, p := range k.pending {
		p.complete(nil, 0, retryError{cause})
	}
	k.pending = nil
}
