package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"millrace/meta/config"
)

// Server is the TLS configuration of one listener, which can change while it serves. The zero value is ready for Load.
// Only one goroutine at a time may call Load; the other methods are safe for concurrent use once Loaded.
type Server struct {
	current atomic.Pointer[loaded]
	failing atomic.Bool
}

type loaded struct {
	material        material
	config          *tls.Config
	begins, expires time.Time
}

// Load reads the stores and, if they have changed, uses them for new connections. After an error, the previous configuration
// stays in use. A certificate outside its validity period is an error too, but is used if there is no previous one.
func (s *Server) Load(settings config.TLS) (changed bool, err error) {
	defer func() { s.failing.Store(err != nil) }()
	if clientAuth(settings) == tls.NoClientCert {
		// Ignore the truststore. Kafka needs one between brokers, so many files name one that is not needed here.
		settings.TruststoreLocation, settings.Trusted, settings.Files.Trusted = "", "", ""
	}
	m, err := readMaterial(settings)
	if err != nil {
		return false, err
	}
	previous := s.current.Load()
	if previous != nil && previous.material == m {
		return false, previous.checkDates()
	}
	next, err := loadServer(m)
	if err != nil {
		return false, err
	}
	err = next.checkDates()
	if err != nil && previous != nil {
		return false, err
	}
	s.current.Store(next)
	return true, err
}

func clientAuth(settings config.TLS) tls.ClientAuthType {
	switch settings.ClientAuth {
	case "required":
		return tls.RequireAndVerifyClientCert
	case "requested":
		return tls.VerifyClientCertIfGiven
	}
	return tls.NoClientCert
}

func loadServer(m material) (*loaded, error) {
	c, err := m.config()
	if err != nil {
		return nil, err
	}
	if len(c.Certificates) == 0 {
		return nil, errors.New("TLS needs a certificate: set ssl.keystore.location, or create one with `millrace secure --host NAME`")
	}
	c.ClientAuth, c.ClientCAs = clientAuth(m.Settings), c.RootCAs
	if c.ClientAuth != tls.NoClientCert && c.ClientCAs == nil {
		return nil, errors.New("ssl.client.auth needs the authority that signs client certificates: set ssl.truststore.location")
	}
	pair := c.Certificates[0]
	l := &loaded{material: m, config: c, begins: pair.Leaf.NotBefore, expires: pair.Leaf.NotAfter}
	for _, der := range pair.Certificate[1:] {
		issuer, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", m.Keys.Name, err)
		}
		// An issuer that expired before the certificate was issued is a leftover that clients do not use.
		if issuer.NotAfter.Before(l.expires) && issuer.NotAfter.After(l.begins) {
			l.expires = issuer.NotAfter
		}
	}
	return l, nil
}

func (l *loaded) checkDates() error {
	if now := time.Now(); now.Before(l.begins) || now.After(l.expires) {
		return fmt.Errorf("%s: the certificate is only valid from %s to %s: renew it, or correct the clock",
			l.material.Keys.Name, l.begins.Format(time.RFC3339), l.expires.Format(time.RFC3339))
	}
	return nil
}

// Loaded reports whether there is a certificate to serve.
func (s *Server) Loaded() bool { return s.current.Load() != nil }

// Config returns a configuration that always uses the most recently loaded stores.
func (s *Server) Config() *tls.Config {
	return &tls.Config{SessionTicketsDisabled: true,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return s.current.Load().config, nil }}
}

// Expires returns the earliest expiry time in the served chain.
func (s *Server) Expires() time.Time { return s.current.Load().expires }

// Covers reports whether the served certificate is valid for a host name or address.
func (s *Server) Covers(host string) bool {
	return s.current.Load().config.Certificates[0].Leaf.VerifyHostname(host) == nil
}

// Failing reports whether the last Load returned an error.
func (s *Server) Failing() bool { return s.failing.Load() }

// CheckChange returns an error if a listener's TLS settings differ between now and next, and the new ones cannot be loaded.
func CheckChange(listeners []config.Listener, now, next *config.Resolver) error {
	for _, l := range listeners {
		if l.UsesTLS() && now.TLS(l) != next.TLS(l) {
			if _, err := new(Server).Load(next.TLS(l)); err != nil {
				return &config.Error{Kind: config.KindConflict, Name: "listener " + l.Name, Reason: err.Error()}
			}
		}
	}
	return nil
}
