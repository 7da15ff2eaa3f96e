package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"millrace/meta/config"
)

func TestS61ChainInAnyOrder(t *testing.T) {
	issue := func(name string, issuer tls.Certificate) tls.Certificate {
		template := &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(time.Hour), IsCA: name != "leaf"}
		c, err := create(template, issuer)
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	root, other := issue("root", tls.Certificate{}), issue("other", tls.Certificate{})
	middle := issue("middle", root)
	leaf := issue("leaf", middle)
	chain := func(all ...tls.Certificate) (der [][]byte) {
		for _, c := range all {
			der = append(der, c.Leaf.Raw)
		}
		return der
	}
	keystore := func(der [][]byte) string {
		path := filepath.Join(t.TempDir(), "keystore.pem")
		text, err := KeystorePEM(tls.Certificate{PrivateKey: leaf.PrivateKey, Certificate: der})
		if err != nil || os.WriteFile(path, text, 0o600) != nil {
			t.Fatal(path, err)
		}
		return path
	}
	f := func(given, want [][]byte) {
		t.Helper()
		settings := config.TLS{KeystoreLocation: keystore(given)}
		var server Server
		_, serverErr := server.Load(settings)
		client, clientErr := ClientConfig(settings)
		read, readErr := ReadKeyPair(settings.KeystoreLocation)
		if serverErr != nil || clientErr != nil || readErr != nil {
			t.Fatal(serverErr, clientErr, readErr)
		}
		for _, pair := range []tls.Certificate{server.current.Load().config.Certificates[0], client.Certificates[0], read} {
			if !pair.Leaf.Equal(leaf.Leaf) || !slices.EqualFunc(pair.Certificate, want, bytes.Equal) {
				t.Errorf("the chain of %s is not in order", pair.Leaf.Subject)
			}
		}
	}
	f(chain(leaf, middle, root), chain(leaf, middle, root))
	f(chain(root, middle, leaf), chain(leaf, middle, root))
	f(chain(leaf, root, middle), chain(leaf, middle, root))
	f(chain(other, middle, leaf), chain(leaf, middle, other))
	if _, err := ReadKeyPair(keystore(chain(root, middle))); err == nil || !strings.Contains(err.Error(), "does not match") {
		t.Errorf("a chain without the key's certificate: %v", err)
	}
}
