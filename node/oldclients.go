package node

import (
	"time"

	"millrace/internal/logs"
)

// versionUsesMax limits the versions that are remembered of one client. Further ones share an entry.
const versionUsesMax = 16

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
	c := t.counts
	if c.versions == nil {
		c.versions = map[VersionUse]versionCounts{}
	}
	if _, known := c.versions[use]; !known && len(c.versions) >= versionUsesMax {
		use.API, use.Version = Others, -1
	}
	v := c.versions[use]
	v.requests, v.last = v.requests+1, now
	if now.Sub(v.logged).Abs() >= interval {
		if _, log = all.Allow(now, time.Second/10); log {
			v.logged = now
		}
	}
	c.versions[use] = v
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
