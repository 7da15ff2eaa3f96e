package kafka

import (
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"millrace/internal/logs"
	"millrace/meta/config"
)

const (
	// floodSuspects is how many clients are tracked. One that makes more than that part of the new states is always among them.
	floodSuspects = 16
	// floodStatesMin is how many new states a line in the log waits for, so that it does not name the first client that comes.
	floodStatesMin = 100
	floodInterval  = time.Minute
)

// producerFlood names the client that makes the most producer states while the broker has very many. It counts by the Space-Saving
// algorithm. Clients are told apart by user and host, since libraries number the client ids of their producers.
type producerFlood struct {
	mu       sync.Mutex
	suspects [floodSuspects]floodSuspect
	states   int // since the last line, with those that were refused
	refused  int
	lines    logs.Limiter
}

type floodSuspect struct {
	user     string
	host     netip.Addr
	clientID string // the latest
	states   int    // an upper bound
	certain  int    // a lower bound
}

// note counts the states that a client has asked for, and how many of them were refused.
func (f *producerFlood) note(log *slog.Logger, by floodSuspect, states, refused int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	at := &f.suspects[0]
	for i := range f.suspects {
		s := &f.suspects[i]
		if s.user == by.user && s.host == by.host {
			at, by.certain = s, s.certain
			break
		}
		if s.states < at.states {
			at = s
		}
	}
	by.states, by.certain = at.states+states, by.certain+states
	*at = by
	f.states, f.refused = f.states+states, f.refused+refused
	if f.states < floodStatesMin && f.refused == 0 || !f.lines.Due(floodInterval) {
		return
	}
	for _, s := range f.suspects {
		if s.certain > by.certain {
			by = s
		}
	}
	log.Warn("very many idempotent producers: idle ones are evicted, and new ones refused if none is idle",
		"client_id", by.clientID, "user", by.user, "remote", by.host, "new_states_of_client", by.certain, "new_states", f.states,
		"refused", f.refused, "remedy", "make this client reuse its producer, or raise "+config.BudgetProducers)
	f.suspects, f.states, f.refused = [floodSuspects]floodSuspect{}, 0, 0
}

// noteCrowding counts the producer states that a finished request has asked for.
func (l *loop) noteCrowding(p *produceRequest) {
	c := p.e.conn
	by := floodSuspect{user: c.session.User(), host: c.net.RemoteIP(), clientID: c.client.ID}
	l.server.flood.note(l.server.o.Logger, by, p.crowding, p.crowdedOut)
}
