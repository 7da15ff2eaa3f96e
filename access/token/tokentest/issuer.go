// Package tokentest is an identity provider for tests.
package tokentest

import (
	"crypto/ed25519"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"time"
)

// Issuer signs tokens with one key.
type Issuer struct {
	id  string
	key ed25519.PrivateKey
}

// New returns an issuer with a fresh key of the given id.
func New(keyID string) *Issuer {
	_, key, _ := ed25519.GenerateKey(rand.Reader)
	return &Issuer{keyID, key}
}

func encode(b []byte) string { return base64.RawURLEncoding.EncodeToString(b) }

// KeySet returns a JSON key set with the public key and one key of an unknown type.
func (i *Issuer) KeySet() []byte {
	public := encode(i.key.Public().(ed25519.PublicKey))
	return fmt.Appendf(nil, `{"keys":[{"kty":"new"},{"kty":"OKP","crv":"Ed25519","kid":%q,"x":%q}]}`, i.id, public)
}

// Token returns a token from "issuer" for the audience "millrace" and the subject "alice", valid for an hour. The entries of
// changed are added to these claims or override them.
func (i *Issuer) Token(changed map[string]any) string {
	claims := map[string]any{"iss": "issuer", "aud": "millrace", "sub": "alice", "exp": time.Now().Unix() + 3600}
	maps.Copy(claims, changed)
	payload, _ := json.Marshal(claims)
	signed := encode(fmt.Appendf(nil, `{"alg":"EdDSA","kid":%q}`, i.id)) + "." + encode(payload)
	return signed + "." + encode(ed25519.Sign(i.key, []byte(signed)))
}
