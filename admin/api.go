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

// endpoint is a GET below /api/.
type endpoint struct {
	parameters []string
	answer     func(v *view, p *parameters) (any, error)
}

// asksMax is how many requests below /api/ are answered at a time: each may hold some MiB.
const asksMax = 8

// statusError is an error with the status to answer.
type statusError struct {
	status int
	text   string
}

// Error implements error.
func (e *statusError) Error() string { return e.text }

func refusef(status int, format string, values ...any) error {
	return &statusError{status, fmt.Sprintf(format, values...)}
}

// fail answers an error in the form of all answers below /api/.
func fail(w http.ResponseWriter, status int, text string) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(escape.JSON(w)).Encode(map[string]string{"error": text}) // to one who is gone
}

// read returns the handler of an endpoint with the named query parameters.
func (s *Server) read(answer func(*view, *parameters) (any, error), names ...string) handler {
	return func(w http.ResponseWriter, r *request) {
		body, err := s.answerAPI(&endpoint{names, answer}, r)
		reply(w, body, err)
	}
}

// reply sends an answer, or what is wrong.
func reply(w http.ResponseWriter, body []byte, err error) {
	var refused *statusError
	switch {
	case err == nil:
		w.Header().Set("Content-Type", "application/json")
		_, _ = escape.JSON(w).Write(body) // to one who is gone
	case errors.As(err, &refused):
		if refused.status == http.StatusTooManyRequests {
			w.Header().Set("Retry-After", "1")
		}
		fail(w, refused.status, refused.text)
	default:
		fail(w, http.StatusInternalServerError, err.Error())
	}
}

// place takes one of the places for those who are answered at a time, until free is called.
func (s *Server) place() (v *view, free func(), err error) {
	select {
	case s.asks <- struct{}{}:
		free = func() { <-s.asks }
	default:
		return nil, nil, refusef(http.StatusTooManyRequests, "%d requests are being answered: ask again", asksMax)
	}
	v, err = s.shown()
	if err != nil {
		free()
		return nil, nil, err
	}
	return v, free, nil
}

func (s *Server) shown() (*view, error) {
	if v := s.view.Load(); v != nil {
		return v, nil
	}
	return nil, refusef(http.StatusServiceUnavailable, "the broker is not ready: %v", s.options.Ready())
}

// answerAPI makes a whole answer. It holds a place only for that and not while a slow reader takes it.
func (s *Server) answerAPI(e *endpoint, r *request) ([]byte, error) {
	v, free, err := s.place()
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

// parse reads the query, in which each parameter may stand once.
func (e *endpoint) parse(r *request) (*parameters, error) {
	values, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, refusef(http.StatusBadRequest, "the query cannot be read: %v", err)
	}
	for name, given := range values {
		if !slices.Contains(e.parameters, name) || len(given) > 1 {
			return nil, refusef(http.StatusBadRequest, "parameter %q: each of %q may stand once", name, e.parameters)
		}
		if !utf8.ValidString(given[0]) {
			return nil, refusef(http.StatusBadRequest, "parameter %q is not UTF-8", name)
		}
	}
	return &parameters{caller: r.caller, values: values, ctx: r.Context()}, nil
}

// parameters reads the query of one request. The first fault stays.
type parameters struct {
	caller
	values url.Values
	ctx    context.Context // ends when nobody waits for the answer any more
	fault  error
}

func (p *parameters) has(name string) bool { return p.values.Has(name) }

func (p *parameters) text(name string) string { return p.values.Get(name) }

// number returns a whole number within bounds, the fallback where none is given or it is not one.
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

// choice returns one of the words, the first where none is given or it is not one.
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

// Bounds of a list: its rows, and the bytes that clients chose of what is in them.
const (
	listMax      = 1000
	listBytesMax = 1 << 20
)

// List is a part of something long.
type List[T any] struct {
	Total   int `json:"total"`   // of all
	Matches int `json:"matches"` // of them, after the filter
	Rows    []T `json:"rows"`    // of these, as many as the limits allow
}

// listed filters by a part of the name, orders and cuts. compare puts the first of the list first.
func listed[T any](p *parameters, rows []T, name func(*T) string, compare func(a, b *T) int) List[T] {
	l := List[T]{Total: len(rows), Rows: []T{}}
	limit, part := p.number("limit", 100, 1, listMax), p.text("filter")
	for i := range rows {
		if strings.Contains(name(&rows[i]), part) {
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
