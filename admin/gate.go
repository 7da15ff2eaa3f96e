package admin

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"path"
	"runtime/debug"
	"strings"
	"sync"
	"time"
)

// Bounds on what one who asks can take.
const (
	connectionsMax = 256
	queryBytesMax  = 4096
	bodyTimeout    = 5 * time.Second
	answerTimeout  = time.Minute // of everything but profiles, which take the time that they are asked for
)

// headers keep what is shown from being taken for something else, and from other sites. The page needs no more than
// its own files; text becomes part of it only as text.
func setHeaders(h http.Header) {
	h.Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "+
		"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
}

// gate stands before everything that is served and turns away what is not meant for it.
func gate(o *Options, next http.Handler) http.Handler {
	own, _, _ := net.SplitHostPort(o.Listen)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		setHeaders(w.Header())
		defer tellPanic(o.Logger, w, r)
		if r.ContentLength != 0 { // nobody reads it; what is slow to come may not hold the connection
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
			fail(w, http.StatusBadRequest, "the path is not in its shortest form")
			return
		case o.Token == "" && !o.Login && !hostAllowed(r.Host, own):
			// A name that another site's owner points here would let that site's pages read what is here.
			fail(w, http.StatusForbidden, "ask by address or as localhost: without millrace.admin.token other names are refused, since pages of other sites could use them")
			return
		case r.URL.Path != "/" && foreign(r.Header.Get("Sec-Fetch-Site")):
			fail(w, http.StatusForbidden, "asked by a page of another site")
			return
		}
		if !strings.HasPrefix(r.URL.Path, "/debug/pprof/") {
			_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(answerTimeout)) // tests' writers have none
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

// tellPanic logs a fault of this program, which costs only the request that met it.
func tellPanic(log *slog.Logger, w http.ResponseWriter, r *http.Request) {
	fault := recover()
	if fault == nil {
		return
	}
	if fault == http.ErrAbortHandler {
		panic(fault)
	}
	log.Error("admin request failed", "path", r.URL.Path, "query", r.URL.RawQuery, "fault", fmt.Sprint(fault), "stack", string(debug.Stack()))
	fail(w, http.StatusInternalServerError, "the broker failed to answer, and its log says where")
}

// hostAllowed tells whether a Host header is an address, localhost or the name that the endpoint listens on.
func hostAllowed(host, own string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	host = strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
	_, err := netip.ParseAddr(host)
	return err == nil || strings.EqualFold(host, "localhost") || own != "" && strings.EqualFold(host, own)
}

// foreign tells whether a browser says that another site's page asks.
func foreign(site string) bool { return site == "cross-site" || site == "same-site" }

// bounded is a listener that accepts no more connections than it has places.
type bounded struct {
	net.Listener
	places    chan struct{}
	closeIdle func() // closes connections that wait for their next request
	stopping  context.Context
}

// roomPause is how long a new connection waits for a place before idle ones have to give way.
const roomPause = 100 * time.Millisecond

// Accept waits for a place and a connection. What others keep open without asking must not keep out who looks whether
// the broker works.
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
	// At a stop, end of input ends silent connections, half-sent requests and running profiles; responses still go out.
	unwatch := context.AfterFunc(l.stopping, func() { _ = c.(*net.TCPConn).CloseRead() })
	return &placed{Conn: c, free: sync.OnceFunc(func() { unwatch(); <-l.places })}, nil
}

type placed struct {
	net.Conn
	free func()
}

// Close closes the connection and gives its place free.
func (c *placed) Close() error {
	defer c.free()
	return c.Conn.Close()
}
