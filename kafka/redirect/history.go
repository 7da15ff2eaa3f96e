// Package redirect keeps consumers from going round in circles between a leader and a follower (KIP-392).
//
// A broker that could serve a consumer may still send it to a replica that suits it better. That replica may send it back: it lacks
// the offset, cannot read the object store, or runs a release with other rules. The broker cannot know all such reasons, but it
// sees their effect: the consumer returns without having read anything. It then serves that consumer itself for a while.
package redirect

import (
	"sync"
	"time"

	"millrace/engine/model"
)

const (
	// Stay is how long a redirect is remembered, and so how long a consumer that has returned stays. It is far above the 5 s for
	// which librdkafka pauses after a quick change of replicas.
	Stay = time.Minute

	// generationMax limits each of the two generations of a History. Beyond it the older one is forgotten early, which costs a
	// consumer another redirect.
	generationMax = 16 << 10
)

// Reader is a consumer of one partition on one connection.
type Reader struct {
	Conn  uint64
	Shard model.ShardID
}

// departure is the last redirect of a Reader.
type departure struct {
	offset   int64
	at       time.Duration
	returned bool
}

// History remembers the recent redirects of one broker. The zero value is ready to use, and safe for concurrent use.
type History struct {
	mu           sync.Mutex
	newer, older map[Reader]departure
	rotated      time.Duration // when newer was begun
}

// Allow reports whether a reader that asks for an offset may be redirected, and if so notes that it is. received is when its request
// arrived, on a monotonic clock. A request may ask repeatedly, and is not mistaken for a return.
func (h *History) Allow(r Reader, offset int64, received time.Duration) bool {
	h.mu.Lock()
	defer h.mu.Unlock()

	last, known := h.newer[r]
	if !known {
		last, known = h.older[r]
	}
	recent := known && received-last.at < Stay
	if recent && last.returned {
		return false
	}
	if recent && received > last.at && offset == last.offset {
		last.returned = true
		h.putLocked(r, last, received)
		return false
	}

	h.putLocked(r, departure{offset: offset, at: received}, received)
	return true
}

func (h *History) putLocked(r Reader, d departure, now time.Duration) {
	if h.newer == nil || len(h.newer) >= generationMax || now-h.rotated >= Stay {
		h.older = h.newer
		h.newer = map[Reader]departure{}
		h.rotated = now
	}
	h.newer[r] = d
}
