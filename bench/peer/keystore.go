package peer

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"net"
	"os"
	"path/filepath"
	"time"
)

const keystoreFile = "keystore.pem"

// writeKeystore writes a self-signed certificate for the loopback with its key, and returns a pool that trusts it.
func writeKeystore(dir string) (*x509.CertPool, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "bench"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0)}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	private, failed := x509.MarshalPKCS8PrivateKey(key)
	if err = errors.Join(err, failed); err != nil {
		return nil, err
	}
	text := append(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}),
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})...)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(text)
	return roots, os.WriteFile(filepath.Join(dir, keystoreFile), text, 0o600)
}

// tlsSettings returns the settings that add a TLS listener to millrace or Kafka. others is appended to the list of listeners.
func (at seat) tlsSettings(dir, others string) []string {
	if at.tlsPort == 0 {
		return nil
	}
	listeners := "PLAINTEXT://" + loopback(at.port) + ",SSL://" + loopback(at.tlsPort) + others
	return []string{"listeners=" + listeners, "advertised.listeners=" + listeners,
		"listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL",
		"ssl.keystore.type=PEM", "ssl.keystore.location=" + filepath.Join(dir, keystoreFile)}
}
