package admin

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
)

// secure serves a listener by Options.TLS, and from Show on by Source.TLS.
func (s *Server) secure(l net.Listener) net.Listener {
	s.certificate.Store(s.options.TLS)
	s.http.ConnContext = func(ctx context.Context, _ net.Conn) context.Context {
		return context.WithValue(ctx, earlyKey{}, s.view.Load() == nil)
	}
	return tls.NewListener(l, &tls.Config{SessionTicketsDisabled: true, GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		return s.certificate.Load().Config().GetConfigForClient(hello)
	}})
}

type earlyKey struct{}

// acceptedEarly reports whether the handshake may have used a truststore that a dynamic config overrides.
func acceptedEarly(r *http.Request) bool { return r.Context().Value(earlyKey{}) == true }
