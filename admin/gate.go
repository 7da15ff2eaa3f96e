package admin

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"path"
	"runtime/debug"
	"strings"
	"sync"
	"time"

	"millrace/meta/config"
)

// Limits on the resources that clients can use.
const (
	connectionsMax = 256
	queryBytesMax  = 4096
	bodyTimeout    = 5 * time.Second
	answerTimeout  = time.Minute // Does not apply to profiles, which take as long as requested.
)

// inlineScriptHash allows the one script within page.html. It cannot be a file, because it runs where the files are not found.
const inlineScriptHash = "'sha256-b2mapfSqYt22ABhWwB8vD9hYTiJGeVFxd4RoIhsqbUM='"

// setHeaders sets the security headers that prevent content sniffing, framing and use by other sites. The page loads only its
// own files, and inserts data only as text, never as HTML.
func setHeaders(h http.Header) {
	h.Set("Content-Security-Policy", "default-src 'none'; script-src 'self' "+inlineScriptHash+"; "+
		"style-src 'self'; img-src 'self'; connect-src 'self'; "+
		"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
}

// gate wraps all routes. It sets headers and deadlines, and refuses malformed and cross-site requests.
func gate(o *Options, next http.Handler) http.Handler {
	own, _, _ := net.SplitHostPort(o.Listen)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		setHeaders(w.Header())
		defer tellPanic(o.Logger, w, r)
		if r.ContentLength != 0 { // a slow body must not hold the connection, even if no handler reads it
			_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(bodyTimeout))
		}
		switch {
		case r.Method != http.MethodGet && r.Method != http.MethodHead && !(r.Method == http.MethodPost && o.takesPost(r.URL.Path)):
			w.Header().Set("Allow", "GET, HEAD")
			fail(w, http.StatusMethodNotAllowed, "this endpoint only reads, unless millrace.admin.write is set: GET and HEAD")
			return
		case len(r.URL.RawQuery) > queryBytesMax && (r.URL.Path != browsePath || len(r.URL.RawQuery) > queryBytesMax+cursorBytesMax):
			fail(w, http.StatusRequestURITooLong, "the query is longer than 4096 bytes")
			return
		case path.Clean(r.URL.Path) != strings.TrimSuffix(r.URL.Path, "/") && r.URL.Path != "/":
			fail(w, http.StatusBadRequest, "the path is not in canonical form")
			return
		case o.Token == "" && !o.Login && !config.IsOwnHost(r.Host, own):
			// Prevent DNS rebinding: another site could point its own name at this address, and its pages could then read the
			// API.
			fail(w, http.StatusForbidden, "use an IP address or localhost: "+
				"without millrace.admin.token other host names are refused, since pages of other sites could use them")
			return
		case r.URL.Path != "/" && foreign(r.Header.Get("Sec-Fetch-Site")):
			fail(w, http.StatusForbidden, "requests from pages of another site are refused")
			return
		}
		if !strings.HasPrefix(r.URL.Path, "/debug/pprof/") {
			_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(answerTimeout)) // test writers do not support deadlines
		}
		next.ServeHTTP(w, r)
	})
}

func (o *Options) takesPost(path string) bool {
	if path == loginPath || path == logoutPath {
		return o.Login
	}
	return o.Write && strings.HasPrefix(path, "/api/")
}

// tellPanic recovers from a panic in a handler and logs it, so that only that request fails.
func tellPanic(log *slog.Logger, w http.ResponseWriter, r *http.Request) {
	fault := recover()
	if fault == nil {
		return
	}
	if fault == http.ErrAbortHandler {
		panic(fault)
	}
	log.Error("admin request failed", "path", r.URL.Path, "query", r.URL.RawQuery,
		"fault", fmt.Sprint(fault), "stack", string(debug.Stack()))
	fail(w, http.StatusInternalServerError, "internal error; see the broker's log")
}

// foreign reports whether the header Sec-Fetch-Site marks a request as coming from another site's page.
func foreign(site string) bool { return site == "cross-site" || site == "same-site" }

// bounded is a listener that limits its open connections to the capacity of places.
type bounded struct {
	net.Listener
	places    chan struct{}
	closeIdle func() // closes connections that wait for their next request
	stopping  context.Context
}

// roomPause is how long a new connection waits for a slot before idle connections are closed.
const roomPause = 100 * time.Millisecond

// Accept waits for a free slot and a connection. It closes idle connections if need be, so that they cannot lock out health
// checks.
func (l *bounded) Accept() (net.Conn, error) {
	for placed := false; !placed; {
		select {
		case l.places <- struct{}{}:
			placed = true
		case <-l.stopping.Done():
			return nil, net.ErrClosed
		case <-time.After(roomPause):
			l.closeIdle()
		}
	}
	c, err := l.Listener.Accept()
	if err != nil {
		<-l.places
		return nil, err
	}
	// At shutdown, closing the read side ends idle connections, half-sent requests and running profiles. Responses are still
	// sent.
	unwatch := context.AfterFunc(l.stopping, func() { _ = c.(interface{ CloseRead() error }).CloseRead() })
	return &placed{Conn: c, free: sync.OnceFunc(func() { unwatch(); <-l.places })}, nil
}

type placed struct {
	net.Conn
	free func()
}

// Close closes the connection and releases its slot.
func (c *placed) Close() error {
	defer c.free()
	return c.Conn.Close()
}
