package node

import (
	"log/slog"
	"sync"
	"time"

	"millrace/internal/logs"
)

const (
	// floodSuspects is how many clients are tracked. One that makes more than that part of the new entries is always among them.
	floodSuspects = 16
	// floodEntriesMin is how many new entries a line in the log waits for, so that it does not name the first client that comes.
	floodEntriesMin = 100
	floodInterval   = time.Minute
)

// Flood finds the client that adds the most entries to a memory budget that is nearly full, by the Space-Saving algorithm. Clients
// are told apart by user and host, since libraries number their client ids. The zero value is ready, and safe for concurrent use.
type Flood struct {
	mu       sync.Mutex
	suspects [floodSuspects]floodSuspect
	entries  int // since the last report, with those that were refused
	refused  int
	reports  logs.Limiter
}

// FloodClient is a client that adds entries.
type FloodClient struct{ ID, User, Host string }

type floodSuspect struct {
	FloodClient
	most, least int // bounds on its entries
}

// Note counts the entries that a client has asked for, and how many of them were refused. At most once a minute it returns the
// attributes for a line in the log, and starts over.
func (f *Flood) Note(by FloodClient, entries, refused int) (report slog.Attr, due bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	at, top := &f.suspects[0], floodSuspect{FloodClient: by, least: entries}
	for i := range f.suspects {
		s := &f.suspects[i]
		if s.User == by.User && s.Host == by.Host {
			at, top.least = s, s.least+entries
			break
		}
		if s.most < at.most {
			at = s
		}
	}
	top.most = at.most + entries
	*at = top
	f.entries, f.refused = f.entries+entries, f.refused+refused
	if f.entries < floodEntriesMin && f.refused == 0 || !f.reports.Due(floodInterval) {
		return report, false
	}
	for _, s := range f.suspects {
		if s.least > top.least {
			top = s
		}
	}
	report = slog.Group("", "client_id", top.ID[:min(len(top.ID), clientNameMax)], "user", top.User, "remote", top.Host,
		"new_by_this_client", top.least, "new_by_all", f.entries, "refused", f.refused)
	f.suspects, f.entries, f.refused = [floodSuspects]floodSuspect{}, 0, 0
	return report, true
}
