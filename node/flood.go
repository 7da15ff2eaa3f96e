package node

import (
	"cmp"
	"log/slog"
	"slices"
	"sync"
	"time"

	"millrace/internal/logs"
)

const (
	// floodSuspects is how many clients are tracked. One that makes more than that part of the new entries is always among them.
	floodSuspects = 16
	// floodEntriesMin is how many entries a client must have made to be named. Refused ones do not count, since any client retries.
	floodEntriesMin = 100
	floodInterval   = time.Minute
)

// Flood finds the client that adds the most entries to a memory budget that is nearly full, by the Space-Saving algorithm. Clients
// are told apart by user and host, since libraries number their client ids. The zero value is ready, and safe for concurrent use.
type Flood struct {
	mu       sync.Mutex
	suspects [floodSuspects]floodSuspect
	entries  int // made since the last report
	refused  int
	reports  logs.Limiter
}

// FloodClient is a client that adds entries.
type FloodClient struct{ ID, User, Host string }

type floodSuspect struct {
	FloodClient
	most, least int // bounds on its entries
}

// Note counts the entries that a client has asked for, and how many of them were refused. At most once a minute, if a client has made
// many or any was refused, it returns the attributes for a line in the log, and starts over. The remedy in them names what a client
// should reuse, and the budget's setting.
func (f *Flood) Note(by FloodClient, entries, refused int, reuse, setting string) (report slog.Attr, due bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if entries > refused {
		f.countLocked(by, entries-refused)
	}
	f.refused += refused
	top := slices.MaxFunc(f.suspects[:], func(a, b floodSuspect) int { return cmp.Compare(a.least, b.least) })
	if top.least < floodEntriesMin && f.refused == 0 || !f.reports.Due(floodInterval) {
		return report, false
	}
	raise := ", or raise " + setting + " and restart the broker"
	if top.least >= floodEntriesMin {
		report = slog.Group("", "client_id", top.ID[:min(len(top.ID), clientNameMax)], "user", top.User, "remote", top.Host,
			"new_by_this_client", top.least, "new_by_all", f.entries, "refused", f.refused,
			"remedy", "make this client reuse its "+reuse+raise)
	} else {
		report = slog.Group("", "cause", "the stored state fills the budget; no client has added much to it lately",
			"new_by_all", f.entries, "refused", f.refused, "remedy", "wait until some are idle"+raise)
	}
	f.suspects, f.entries, f.refused = [floodSuspects]floodSuspect{}, 0, 0
	return report, true
}

func (f *Flood) countLocked(by FloodClient, entries int) {
	at, least := &f.suspects[0], entries
	for i := range f.suspects {
		s := &f.suspects[i]
		if s.User == by.User && s.Host == by.Host {
			at, least = s, s.least+entries
			break
		}
		if s.most < at.most {
			at = s
		}
	}
	*at = floodSuspect{by, at.most + entries, least}
	f.entries += entries
}
