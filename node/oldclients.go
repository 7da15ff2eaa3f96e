package node

import (
	"time"

	"millrace/internal/logs"
)

const (
	// versionUsesMax limits the versions that are remembered of one client. Further ones share an entry.
	versionUsesMax = 16
	// idleOldClientsMax limits the old clients without a connection that are exempt from eviction.
	idleOldClientsMax = clientsMax / 4
)

// VersionUse is a version of a Kafka API that Kafka 4 does not have.
type VersionUse struct {
	API     string
	Version int16
	Refused bool
}

type versionCounts struct {
	requests     int64
	last, logged time.Time
}

type versionUses map[VersionUse]versionCounts

// add returns the entry under which it has counted.
func (u *versionUses) add(use VersionUse, more versionCounts) VersionUse {
	if *u == nil {
		*u = versionUses{}
	}
	if _, known := (*u)[use]; !known && len(*u) >= versionUsesMax {
		use.API, use.Version = Others, -1
	}
	v := (*u)[use]
	if v.requests += more.requests; more.last.After(v.last) {
		v.last = more.last
	}
	(*u)[use] = v
	return use
}

// OldClient is one client's use of such a version.
type OldClient struct {
	VersionUse
	User, ID string
	Address  string // The host of the client's newest connection.
	Requests int64
	Last     time.Time
}

// NoteVersion counts a request, and reports whether to log it. It is logged once per interval for each client and version, and
// all clients together get ten lines a second from the limiter.
func (t *Tally) NoteVersion(use VersionUse, now time.Time, interval time.Duration, all *logs.Limiter) (log bool) {
	t.clients.mu.Lock()
	defer t.clients.mu.Unlock()
	use = t.counts.versions.add(use, versionCounts{requests: 1, last: now})
	v := t.counts.versions[use]
	if now.Sub(v.logged).Abs() >= interval {
		if _, log = all.Allow(now, time.Second/10); log {
			v.logged = now
		}
	}
	t.counts.versions[use] = v
	return log
}

// Old lists what NoteVersion has counted.
func (c *Clients) Old() (list []OldClient) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, counts := range c.byKey {
		for use, v := range counts.versions {
			list = append(list, OldClient{use, key.user, key.id, HostOf(counts.address), v.requests, v.last})
		}
	}
	return list
}
