package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"millrace/internal/escape"
)

// endpoint is a GET route under /api/, with the query parameters that it accepts.
type endpoint struct {
	parameters []string
	answer     func(v *view, p *parameters) (any, error)
}

// asksMax limits the concurrent requests under /api/, since each may hold several MiB.
const asksMax = 8

// statusError is an error with the HTTP status to respond with.
type statusError struct {
	status int
	text   string
}

// Error implements error.
func (e *statusError) Error() string { return e.text }

func refusef(status int, format string, values ...any) error {
	return &statusError{status, fmt.Sprintf(format, values...)}
}

// fail sends an error in the JSON form that all routes under /api/ use.
func fail(w http.ResponseWriter, status int, text string) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(escape.JSON(w)).Encode(map[string]string{"error": text}) // Fails only if the client has gone.
}

// read returns the handler of an endpoint with the named query parameters.
func (s *Server) read(answer func(*view, *parameters) (any, error), names ...string) handler {
	return func(w http.ResponseWriter, r *request) {
		body, err := s.answerAPI(&endpoint{names, answer}, r)
		reply(w, body, err)
	}
}

// reply sends body or, if err is set, the error.
func reply(w http.ResponseWriter, body []byte, err error) {
	var refused *statusError
	switch {
	case err == nil:
		w.Header().Set("Content-Type", "application/json")
		_, _ = escape.JSON(w).Write(body) // Fails only if the client has gone.
	case errors.As(err, &refused):
		if refused.status == http.StatusTooManyRequests {
			w.Header().Set("Retry-After", "1")
		}
		fail(w, refused.status, refused.text)
	default:
		fail(w, http.StatusInternalServerError, err.Error())
	}
}

// place acquires one of the asksMax request slots and returns the current view. The caller must call free to release the slot.
func (s *Server) place(r *request) (v *view, free func(), err error) {
	endTurn := func() {}
	if r.session.Restricted() {
		if endTurn, err = s.turns.take(r.Context(), r.session.User()); err != nil {
			return nil, nil, err
		}
	}
	select {
	case s.asks <- struct{}{}:
		free = func() { <-s.asks; endTurn() }
	default:
		endTurn()
		return nil, nil, refusef(http.StatusTooManyRequests, "%d requests are already in progress: try again", asksMax)
	}
	v, err = s.shown()
	if err != nil {
		free()
		return nil, nil, err
	}
	return v, free, nil
}

// shown returns the view, or a 503 error while the broker is not ready.
func (s *Server) shown() (*view, error) {
	if v := s.view.Load(); v != nil {
		return v, nil
	}
	return nil, refusef(http.StatusServiceUnavailable, "the broker is not ready: %v", s.options.Ready())
}

// answerAPI builds a complete response. It holds a request slot only for that, not while a slow client reads it.
func (s *Server) answerAPI(e *endpoint, r *request) ([]byte, error) {
	v, free, err := s.place(r)
	if err != nil {
		return nil, err
	}
	defer free()
	p, err := e.parse(r)
	if err != nil {
		return nil, err
	}
	answer, err := e.answer(v, p)
	if p.fault != nil {
		return nil, p.fault
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal(answer)
}

// parse parses the query. Each of the endpoint's parameters may appear at most once.
func (e *endpoint) parse(r *request) (*parameters, error) {
	values, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, refusef(http.StatusBadRequest, "cannot parse the query: %v", err)
	}
	for name, given := range values {
		if !slices.Contains(e.parameters, name) || len(given) > 1 {
			return nil, refusef(http.StatusBadRequest, "parameter %q: only %q are allowed, each at most once", name, e.parameters)
		}
		if !utf8.ValidString(given[0]) {
			return nil, refusef(http.StatusBadRequest, "parameter %q is not UTF-8", name)
		}
	}
	return &parameters{caller: r.caller, values: values, ctx: r.Context()}, nil
}

// parameters reads the query of one request, and keeps the first error in fault.
type parameters struct {
	caller
	values url.Values
	ctx    context.Context // Cancelled when the client goes away.
	fault  error
}

func (p *parameters) has(name string) bool { return p.values.Has(name) }

func (p *parameters) text(name string) string { return p.values.Get(name) }

// number returns an integer parameter in [low, high]. It returns fallback if the parameter is missing or invalid.
func (p *parameters) number(name string, fallback, low, high int64) int64 {
	if !p.has(name) {
		return fallback
	}
	n, err := strconv.ParseInt(p.text(name), 10, 64)
	if err == nil && n >= low && n <= high {
		return n
	}
	if p.fault == nil {
		p.fault = refusef(http.StatusBadRequest, "%s=%q is not a whole number from %d to %d", name, p.text(name), low, high)
	}
	return fallback
}

// choice returns a parameter that must be one of words. It returns the first word if the parameter is missing or invalid.
func (p *parameters) choice(name string, words ...string) string {
	if !p.has(name) {
		return words[0]
	}
	if slices.Contains(words, p.text(name)) {
		return p.text(name)
	}
	if p.fault == nil {
		p.fault = refusef(http.StatusBadRequest, "%s=%q is not one of %s", name, p.text(name), strings.Join(words, ", "))
	}
	return words[0]
}

// A list is limited in its number of rows, and in the total bytes of the client-chosen names in them.
const (
	listMax      = 1000
	listBytesMax = 1 << 20
)

// List is the first part of a list that may be long.
type List[T any] struct {
	Total   int `json:"total"`   // The number of rows before filtering.
	Matches int `json:"matches"` // The number of rows that match the filter.
	Rows    []T `json:"rows"`    // As many matching rows as the limits allow.
}

// listed keeps the rows whose name contains the parameter filter, sorts them with compare, and truncates them to the limits.
func listed[T any](p *parameters, rows []T, name func(*T) string, compare func(a, b *T) int) List[T] {
	l := List[T]{Total: len(rows), Rows: []T{}}
	limit, part := p.number("limit", 100, 1, listMax), p.text("filter")
	for i := range rows {
		if containsFolded(name(&rows[i]), part) {
			l.Rows = append(l.Rows, rows[i])
		}
	}
	slices.SortStableFunc(l.Rows, func(a, b T) int { return compare(&a, &b) })
	l.Matches = len(l.Rows)
	l.Rows = l.Rows[:min(int(limit), len(l.Rows))]
	room := listBytesMax
	for i := range l.Rows {
		room -= len(name(&l.Rows[i]))
		if room < 0 {
			l.Rows = l.Rows[:i]
			break
		}
	}
	return l
}

// containsFolded reports whether a name passes a filter, which ignores letter case.
func containsFolded(name, part string) bool {
	return part == "" || strings.Contains(strings.ToLower(name), strings.ToLower(part))
}

func oneIf(condition bool) int {
	if condition {
		return 1
	}
	return 0
}
