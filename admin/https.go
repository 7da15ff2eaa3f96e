package admin

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
)

// secure wraps a listener in TLS. It uses Options.TLS until Show is called, and Source.TLS afterwards.
func (s *Server) secure(l net.Listener) net.Listener {
	s.certificate.Store(s.options.TLS)
	s.http.ConnContext = func(ctx context.Context, _ net.Conn) context.Context {
		return context.WithValue(ctx, earlyKey{}, s.view.Load() == nil)
	}
	current := func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		return s.certificate.Load().Config().GetConfigForClient(hello)
	}
	return tls.NewListener(httpsOnly{l}, &tls.Config{SessionTicketsDisabled: true, GetConfigForClient: current})
}

type earlyKey struct{}

// acceptedEarly reports whether the connection was accepted before the broker was ready. Its handshake may then have used a
// truststore that a dynamic config overrides.
func acceptedEarly(r *http.Request) bool { return r.Context().Value(earlyKey{}) == true }

// httpsOnly tells plain HTTP clients to use HTTPS; for net/http's own response, browsers show only a blank error. It does not
// redirect, because a script would then keep sending its credentials unencrypted.
type httpsOnly struct{ net.Listener }

// Accept implements net.Listener.
func (l httpsOnly) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &httpsConn{Conn: c}, nil
}

type httpsConn struct {
	net.Conn
	started bool
}

// Read sends the error response if the stream begins with an HTTP method. The handshake's deadline limits how long that takes.
func (c *httpsConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.started || n == 0 {
		return n, err
	}
	c.started = true
	if b[0] < 'A' || b[0] > 'Z' {
		return n, err
	}
	const text = "This port serves HTTPS: use https:// in the address.\n"
	fmt.Fprintf(c.Conn, "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s",
		len(text), text)
	_, _ = io.CopyN(io.Discard, c.Conn, changeBytesMax) // unread input would turn the close into a reset
	return 0, io.EOF
}
