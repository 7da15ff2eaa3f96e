// Package certstest is a certificate authority for tests.
package certstest

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"os"
	"path/filepath"
	"testing"
	"time"

	"millrace/access/certs"
)

// CA issues certificates, and fails its test on any error.
type CA struct {
	Pool *x509.CertPool
	File string // the authority's certificate as PEM

	t    testing.TB
	pair tls.Certificate
}

// New creates an authority.
func New(t testing.TB) *CA {
	pair, err := certs.NewAuthority("test authority", time.Now().AddDate(1, 0, 0))
	ca := &CA{Pool: x509.NewCertPool(), t: t, pair: pair}
	ca.must(err)
	ca.Pool.AddCert(pair.Leaf)
	ca.File = ca.write(certs.ChainPEM(pair))
	return ca
}

// Issue returns a certificate for a server with hosts, or for a client. A negative lifetime makes an expired one.
func (ca *CA) Issue(subject pkix.Name, lifetime time.Duration, hosts ...string) tls.Certificate {
	pair, err := certs.Issue(ca.pair, subject, time.Now().Add(lifetime), hosts...)
	ca.must(err)
	return pair
}

// Server returns a certificate for loopback.
func (ca *CA) Server() tls.Certificate {
	return ca.Issue(pkix.Name{CommonName: "localhost"}, 90*24*time.Hour, "localhost", "127.0.0.1", "::1")
}

// Client returns a certificate with the subject CN=name.
func (ca *CA) Client(name string) tls.Certificate {
	return ca.Issue(pkix.Name{CommonName: name}, 24*time.Hour)
}

// ClientConfig returns a configuration that trusts the authority for loopback and presents the given certificate, if any.
func (ca *CA) ClientConfig(own ...tls.Certificate) *tls.Config {
	return &tls.Config{RootCAs: ca.Pool, ServerName: "localhost", Certificates: own}
}

// Keystore writes a PEM file for ssl.keystore.location and returns its path.
func (ca *CA) Keystore(pair tls.Certificate) string {
	text, err := certs.KeystorePEM(pair)
	ca.must(err)
	return ca.write(text)
}

func (ca *CA) write(text []byte) string {
	path := filepath.Join(ca.t.TempDir(), "store.pem")
	ca.must(os.WriteFile(path, text, 0o600))
	return path
}

func (ca *CA) must(err error) {
	if err != nil {
		ca.t.Fatal(err)
	}
}
