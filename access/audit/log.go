// Package audit records logins, denied requests and changes, and limits the log volume that a flood of them can cause.
package audit

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"time"

	"millrace/internal/fair"
)

const (
	window        = time.Minute
	distinctMax   = 10_000 // per kind and window, so that failed logins cannot displace other kinds
	fieldBytesMax = 300
)

// Event is one line of the audit log. It never contains records or secrets. Empty fields are omitted.
type Event struct {
	Kind                         string // a fixed phrase
	Principal, Address, Listener string
	Operation, Resource, Name    string
	Detail                       string
}

// Log writes events. It is safe for concurrent use, and blocks only if its logger does.
type Log struct {
	out *slog.Logger

	mu       sync.Mutex
	distinct map[string]*fair.Pool     // The keys of repeats, by kind and principal.
	repeats  map[string]map[Event]*int // repeat counts in the current window, by kind and event
	timer    *time.Timer
}

// New returns a log that writes to out.
func New(out *slog.Logger) *Log { return &Log{out: out} }

// Write records an event without deduplicating it.
func (l *Log) Write(e Event) { l.write(e, 0) }

// Count records an event immediately if it is the first of its kind with these fields in the current window. Repeats are only
// counted, and the count is written when the window ends, within a minute.
func (l *Log) Count(e Event) {
	e.Principal, e.Name = e.Principal[:min(len(e.Principal), fieldBytesMax)], e.Name[:min(len(e.Name), fieldBytesMax)]
	l.mu.Lock()
	if l.repeats == nil {
		l.distinct = map[string]*fair.Pool{}
		l.repeats, l.timer = map[string]map[Event]*int{}, time.AfterFunc(window, l.Flush)
	}
	if l.repeats[e.Kind] == nil {
		l.repeats[e.Kind], l.distinct[e.Kind] = map[Event]*int{}, &fair.Pool{Max: distinctMax}
	}
	seen := l.repeats[e.Kind]
	if seen[e] == nil && !l.distinct[e.Kind].Take(strings.Clone(e.Principal), 1) {
		e = Event{Kind: e.Kind, Detail: "too many different events in one minute; the rest are only counted"}
	}
	count := seen[e]
	if count == nil {
		e.Principal, e.Name = strings.Clone(e.Principal), strings.Clone(e.Name) // Do not pin the untruncated strings.
		seen[e] = new(int)
	} else {
		*count++
	}
	l.mu.Unlock()
	if count == nil {
		l.write(e, 0)
	}
}

// Flush ends the window and writes its counts.
func (l *Log) Flush() {
	l.mu.Lock()
	repeats := l.repeats
	l.repeats = nil
	if repeats != nil {
		l.timer.Stop()
	}
	l.mu.Unlock()
	for _, seen := range repeats {
		for e, count := range seen {
			if *count > 0 {
				l.write(e, *count)
			}
		}
	}
}

func (l *Log) write(e Event, repeats int) {
	attrs := make([]slog.Attr, 0, 8)
	for _, field := range [...][2]string{{"principal", e.Principal}, {"address", e.Address}, {"listener", e.Listener},
		{"operation", e.Operation}, {"resource", e.Resource}, {"name", e.Name[:min(len(e.Name), fieldBytesMax)]}, {"detail", e.Detail}} {
		if field[1] != "" {
			attrs = append(attrs, slog.String(field[0], field[1]))
		}
	}
	if repeats > 0 {
		attrs = append(attrs, slog.Int("repeats", repeats))
	}
	l.out.LogAttrs(context.Background(), slog.LevelInfo, e.Kind, attrs...)
}
