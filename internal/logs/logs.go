// Package logs provides the broker's logging: a level per component that can change at run time, and an output that never
// blocks.
package logs

import (
	"context"
	"log/slog"
	"sync/atomic"
)

// Levels holds the minimum log level of each component. A component without an entry has the level of "".
type Levels map[string]slog.Level

// Of returns the level of a component.
func (l Levels) Of(component string) slog.Level {
	if level, ok := l[component]; ok {
		return level
	}
	return l[""]
}

// handler filters records by the level of its component.
type handler struct {
	slog.Handler
	plain     slog.Handler // the underlying handler, without the component attribute
	levels    *atomic.Pointer[Levels]
	component string
}

// New returns the logger of a component. h must accept records of every level.
func New(h slog.Handler, levels Levels, component string) *slog.Logger {
	all := &atomic.Pointer[Levels]{}
	all.Store(&levels)
	return loggerOf(h, all, component)
}

func loggerOf(h slog.Handler, levels *atomic.Pointer[Levels], component string) *slog.Logger {
	named := h.WithAttrs([]slog.Attr{slog.String("component", component)})
	return slog.New(&handler{Handler: named, plain: h, levels: levels, component: component})
}

// For returns a logger for another component that shares the levels of log. If log does not come from New, For returns it
// unchanged.
func For(log *slog.Logger, component string) *slog.Logger {
	if h, ok := log.Handler().(*handler); ok {
		return loggerOf(h.plain, h.levels, component)
	}
	return log
}

// LevelsOf returns the levels that log shares with all loggers derived from it by For. They may be replaced at any time. If log
// does not come from New, changing them has no effect.
func LevelsOf(log *slog.Logger) *atomic.Pointer[Levels] {
	if h, ok := log.Handler().(*handler); ok {
		return h.levels
	}
	none := &atomic.Pointer[Levels]{}
	none.Store(&Levels{})
	return none
}

// Enabled implements slog.Handler.
func (h *handler) Enabled(_ context.Context, level slog.Level) bool {
	return level >= h.levels.Load().Of(h.component)
}

// WithAttrs implements slog.Handler.
func (h *handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	with := *h
	with.Handler = h.Handler.WithAttrs(attrs)
	return &with
}

// WithGroup implements slog.Handler.
func (h *handler) WithGroup(name string) slog.Handler {
	with := *h
	with.Handler = h.Handler.WithGroup(name)
	return &with
}
