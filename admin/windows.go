package admin

import (
	"sync"
	"time"

	"millrace/perf/diagnosis"
)

// The node that diagnoses opens a window on every node, and closes it some seconds later. Each node subtracts its own counters,
// because only it knows which of them were freed or merged meanwhile.
const (
	queryOpenWindow  = "admin.window.open"
	queryCloseWindow = "admin.window.close"

	// windowsMax limits a node's open windows. Each holds up to 4 MB for clients, and 100 bytes for each replica.
	windowsMax = 16
	// windowGrace is how long a window outlasts its length if nobody closes it.
	windowGrace = 15 * time.Second
)

// windowQuery names a window.
type windowQuery struct {
	Token   string
	Seconds int64
}

func (q windowQuery) length() time.Duration { return time.Duration(q.Seconds) * time.Second }

// windows holds the baselines of a node's open windows. The zero value is ready.
type windows struct {
	mu      sync.Mutex
	byToken map[string]*baseline
}

// openWindow reports whether there was room for another window.
func (v *view) openWindow(q windowQuery) bool {
	w := &v.windows
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.byToken) >= windowsMax {
		return false
	}
	if w.byToken == nil {
		w.byToken = map[string]*baseline{}
	}

	w.byToken[q.Token] = v.readBaseline()
	time.AfterFunc(q.length()+windowGrace, func() { w.take(q.Token) })
	return true
}

func (w *windows) take(token string) *baseline {
	w.mu.Lock()
	defer w.mu.Unlock()
	defer delete(w.byToken, token)
	return w.byToken[token]
}

// closeWindow returns this node's sample. It has no state if the window was not opened in this run of the node.
func (v *view) closeWindow(q windowQuery) (n diagnosis.Node) {
	if before := v.windows.take(q.Token); before != nil {
		n = v.sampleSince(before)
	}
	n.Version = v.Version
	n.UptimeSeconds = time.Since(v.Started).Seconds()
	return n
}
