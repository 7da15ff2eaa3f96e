package certs_test

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/youmark/pkcs8"
	"software.sslmate.com/src/go-pkcs12"

	"millrace/access/certs"
	"millrace/access/certs/certstest"
	"millrace/meta/config"
)

func TestStoreFormatsAndFaults(t *testing.T) {
	ca := certstest.New(t)
	pair := ca.Server()
	file := func(content []byte, err error) string {
		path := filepath.Join(t.TempDir(), "store")
		if err != nil || os.WriteFile(path, content, 0o600) != nil {
			t.Fatal(path, err)
		}
		return path
	}
	f := func(s config.TLS, want string) {
		t.Helper()
		_, err := new(certs.Server).Load(s)
		if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "sesame") {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	const ok = "<nil>"
	good := ca.Keystore(pair)
	p12 := file(pkcs12.Modern.Encode(pair.PrivateKey, ca.Client("unrelated").Leaf, []*x509.Certificate{pair.Leaf}, "sesame"))
	f(config.TLS{KeystoreLocation: good}, ok)
	f(config.TLS{KeystoreLocation: p12, KeystorePassword: "sesame"}, ok)
	f(config.TLS{KeystoreLocation: p12, KeystorePassword: "sesame2"}, "ssl.keystore.password is wrong")

	der, _ := pkcs8.MarshalPrivateKey(pair.PrivateKey, []byte("sesame"), nil)
	key := config.Secret(pem.EncodeToMemory(&pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: der}))
	chain := config.Secret(strings.ReplaceAll(string(certs.ChainPEM(pair)), "\n", " "))
	f(config.TLS{Key: key, Chain: chain, KeyPassword: "sesame"}, ok)
	f(config.TLS{Key: key, Chain: chain}, "ssl.key.password does not decrypt")
	f(config.TLS{Key: key, Chain: chain[:100]}, "incomplete")
	f(config.TLS{Key: key, KeystoreLocation: good}, "not both")

	f(config.TLS{}, "millrace secure")
	f(config.TLS{KeystoreLocation: ca.File}, "both a private key and its certificate")
	f(config.TLS{KeystoreLocation: t.TempDir()}, "not a regular file")
	f(config.TLS{KeystoreLocation: file(nil, nil)}, "neither PEM nor PKCS12")
	f(config.TLS{KeystoreLocation: file([]byte("\xfe\xed\xfe\xed\x00"), nil)}, "JKS store is damaged")
	f(config.TLS{KeystoreLocation: file([]byte("\xce\xce\xce\xce\x00"), nil)}, "keytool -importkeystore")
	f(config.TLS{KeystoreLocation: file(pair.Leaf.Raw, nil)}, "in DER")
	f(config.TLS{KeystoreLocation: ca.Keystore(ca.Issue(pkix.Name{}, -time.Hour, "a"))}, "only valid from")

	trust := file(pkcs12.Modern.EncodeTrustStore([]*x509.Certificate{pair.Leaf}, "sesame"))
	f(config.TLS{KeystoreLocation: good, ClientAuth: "required", TruststoreLocation: trust, TruststorePassword: "sesame"}, ok)
	f(config.TLS{KeystoreLocation: good, ClientAuth: "required", TruststoreLocation: trust}, "ssl.truststore.password is wrong")
	f(config.TLS{KeystoreLocation: good, ClientAuth: "requested"}, "set ssl.truststore.location")
}

func TestProtocolsAndSuites(t *testing.T) {
	f := func(protocols, suites string, low, high uint16) {
		t.Helper()
		c, err := certs.ClientConfig(config.TLS{Protocols: protocols, CipherSuites: suites})
		if (err != nil) != (low == 0) || err == nil && (c.MinVersion != low || c.MaxVersion != high) {
			t.Errorf("%q, %q: %v", protocols, suites, err)
		}
	}
	f("", "", tls.VersionTLS12, tls.VersionTLS13)
	f("TLSv1.3", "", tls.VersionTLS13, tls.VersionTLS13)
	f("TLSv1.2,TLSv1.1", "", tls.VersionTLS12, tls.VersionTLS12)
	f("", "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", tls.VersionTLS12, tls.VersionTLS12)
	f("TLSv1.1", "", 0, 0)
	f("", "TLS_AES_256_GCM_SHA384", 0, 0)
	f("", "TLS_RSA_WITH_RC4_128_SHA", 0, 0)
}
