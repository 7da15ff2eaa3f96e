package peer

import (
	"log/slog"
	"net"
	"sync"
	"time"
)

// Within each warningsWindow, each distinct warning is logged once, and at most warningsMax are logged in total.
const (
	warningsWindow = 30 * time.Second
	warningsMax    = 10
)

// warnings rate-limits the log lines that other hosts can cause.
type warnings struct {
	log *slog.Logger

	mu         sync.Mutex
	since      time.Time
	seen       map[string]bool
	suppressed int // warnings dropped since the last one was logged
}

// warn logs a warning about the host at address, unless it repeats one of this window or the window is full.
func (w *warnings) warn(message string, address net.Addr, err error) {
	host, _, _ := net.SplitHostPort(address.String())
	key := host + " " + err.Error()

	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.since) > warningsWindow {
		w.since = time.Now()
		w.seen = map[string]bool{}
	}
	if w.seen[key] || len(w.seen) == warningsMax {
		w.suppressed++
		return
	}

	w.log.Warn(message, "address", address.String(), "err", err, "suppressed", w.suppressed)
	w.seen[key] = true
	w.suppressed = 0
}
