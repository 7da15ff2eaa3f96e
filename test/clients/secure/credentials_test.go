package secure

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func tempFile(t *testing.T, content []byte) string {
	path := filepath.Join(t.TempDir(), "file")
	check(t, os.WriteFile(path, content, 0o600))
	return path
}

// authority issues certificates.
type authority struct {
	file string
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

func template(t *testing.T, name string) (*x509.Certificate, *ecdsa.PrivateKey) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(t, err)
	return &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0),
		KeyUsage: x509.KeyUsageDigitalSignature, BasicConstraintsValid: true,
	}, key
}

func encodePEM(kind string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}

func newAuthority(t *testing.T) authority {
	cert, key := template(t, "test authority")
	cert.IsCA, cert.KeyUsage = true, x509.KeyUsageCertSign
	der, err := x509.CreateCertificate(rand.Reader, cert, cert, key.Public(), key)
	check(t, err)
	cert, err = x509.ParseCertificate(der)
	check(t, err)
	return authority{tempFile(t, encodePEM("CERTIFICATE", der)), cert, key}
}

// keystore returns a PEM file with a new key and its certificate.
func (a authority) keystore(t *testing.T, name string, ips ...net.IP) string {
	cert, key := template(t, name)
	cert.IPAddresses = ips
	der, err := x509.CreateCertificate(rand.Reader, cert, a.cert, key.Public(), a.key)
	check(t, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	check(t, err)
	return tempFile(t, append(encodePEM("PRIVATE KEY", private), encodePEM("CERTIFICATE", der)...))
}

// issuer signs tokens with RS256, as most identity providers do.
type issuer struct{ key *rsa.PrivateKey }

func newIssuer(t *testing.T) issuer {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	check(t, err)
	return issuer{key}
}

func base64URL(b []byte) string { return base64.RawURLEncoding.EncodeToString(b) }

func (i issuer) keySet() []byte {
	return fmt.Appendf(nil, `{"keys":[{"kty":"RSA","kid":"1","e":"AQAB","n":%q}]}`, base64URL(i.key.N.Bytes()))
}

func (i issuer) token(t *testing.T, user string) string {
	now := time.Now().Unix()
	signed := base64URL([]byte(`{"alg":"RS256","kid":"1"}`)) + "." +
		base64URL(fmt.Appendf(nil, `{"iss":"issuer","aud":"millrace","sub":%q,"iat":%d,"exp":%d}`, user, now, now+3600))
	digest := sha256.Sum256([]byte(signed))
	signature, err := rsa.SignPKCS1v15(nil, i.key, crypto.SHA256, digest[:])
	check(t, err)
	return signed + "." + base64URL(signature)
}
