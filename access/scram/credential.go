// Package scram holds SCRAM verifiers and the server's side of the exchange (RFC 5802, RFC 7677). As in Kafka, names and
// passwords are not normalized.
package scram

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha3"
	"crypto/sha512"
	"encoding/base64"
	"errors"
	"fmt"
	"hash"
	"log/slog"
	"net/url"
	"strconv"
	"strings"
)

// Mechanism is a SCRAM variant, numbered as in the Kafka protocol.
type Mechanism uint8

// The mechanisms.
const (
	SHA256 Mechanism = 1
	SHA512 Mechanism = 2
)

// The limits on a credential.
const (
	IterationsMin = 4096
	IterationsMax = 16384
	NameBytesMax  = 256
	saltBytesMax  = 256
)

// Named returns the mechanism with this SASL name. For an unknown name, the result is not Valid.
func Named(name string) Mechanism {
	for m := SHA256; m <= SHA512; m++ {
		if m.String() == name {
			return m
		}
	}
	return 0
}

// Valid reports whether the mechanism exists.
func (m Mechanism) Valid() bool { return m == SHA256 || m == SHA512 }

// String returns the SASL name.
func (m Mechanism) String() string { return "SCRAM-SHA-" + strconv.Itoa(256*int(m)) }

// KeyBytes returns the size of a salted password and of the keys.
func (m Mechanism) KeyBytes() int { return 32 * int(m) }

func (m Mechanism) hash() hash.Hash {
	if m == SHA512 {
		return sha512.New()
	}
	return sha256.New()
}

func (m Mechanism) sum(data []byte) []byte {
	h := m.hash()
	h.Write(data)
	return h.Sum(nil)
}

func (m Mechanism) mac(key []byte, text string) []byte {
	h := hmac.New(m.hash, key)
	h.Write([]byte(text))
	return h.Sum(nil)
}

// Salted derives the salted password, which takes milliseconds of CPU. It is nil if FIPS-only mode refuses the salt.
func (m Mechanism) Salted(password string, salt []byte, iterations int) []byte {
	key, _ := pbkdf2.Key(m.hash, password, salt, iterations, m.KeyBytes())
	return key
}

// Credential can verify a password but is not sufficient to log in. Its strings hold raw bytes.
type Credential struct {
	Mechanism                  Mechanism
	Iterations                 int
	Salt, StoredKey, ServerKey string
}

// New returns the credential of a password, with a random salt.
func New(m Mechanism, password string) Credential {
	salt := []byte(strings.ToLower(rand.Text()))
	return FromSalted(m, m.Salted(password, salt, IterationsMin), salt, IterationsMin)
}

// FromSalted returns the credential of a salted password.
func FromSalted(m Mechanism, salted, salt []byte, iterations int) Credential {
	return Credential{m, iterations, string(salt), string(m.sum(m.mac(salted, "Client Key"))), string(m.mac(salted, "Server Key"))}
}

// String hides the keys.
func (c Credential) String() string { return c.Mechanism.String() + " [hidden]" }

// LogValue hides the keys.
func (c Credential) LogValue() slog.Value { return slog.StringValue(c.String()) }

// Check returns an error if the credential is invalid.
func (c Credential) Check() error {
	switch {
	case !c.Mechanism.Valid():
		return errors.New("the mechanism must be SCRAM-SHA-256 or SCRAM-SHA-512")
	case c.Iterations < IterationsMin || c.Iterations > IterationsMax:
		return fmt.Errorf("iterations must be %d to %d", IterationsMin, IterationsMax)
	case c.Salt == "" || len(c.Salt) > saltBytesMax:
		return fmt.Errorf("the salt must have 1 to %d bytes", saltBytesMax)
	case len(c.StoredKey) != c.Mechanism.KeyBytes() || len(c.ServerKey) != c.Mechanism.KeyBytes():
		return fmt.Errorf("the keys of %s must have %d bytes", c.Mechanism, c.Mechanism.KeyBytes())
	}
	return nil
}

// CheckName returns an error if name is not a valid user name.
func CheckName(name string) error {
	if name == "" || len(name) > NameBytesMax || strings.Contains(name, "\x00") {
		return fmt.Errorf("a user name must have 1 to %d bytes, and no NUL", NameBytesMax)
	}
	return nil
}

// Verify reports whether password is correct.
func (c Credential) Verify(password string) bool {
	salted := c.Mechanism.Salted(password, []byte(c.Salt), c.Iterations)
	return salted != nil && hmac.Equal([]byte(FromSalted(c.Mechanism, salted, nil, 0).StoredKey), []byte(c.StoredKey))
}

// Decoy returns a credential for an unknown user, so that a login does not reveal whether the user exists. No password matches
// it. It has the iterations of c and a salt of the same length and alphabet, which is always the same for a given secret and
// name.
func (c Credential) Decoy(secret, name string) Credential {
	salt := sha3.SumSHAKE256([]byte(secret+c.Mechanism.String()+name), len(c.Salt))
	// The salt alphabets of New and of Java clients.
	for _, alphabet := range []string{"abcdefghijklmnopqrstuvwxyz234567", "abcdefghijklmnopqrstuvwxyz0123456789"} {
		if strings.Trim(c.Salt, alphabet) == "" {
			for i, b := range salt {
				salt[i] = alphabet[int(b)%len(alphabet)]
			}
			break
		}
	}
	return Credential{Mechanism: c.Mechanism, Iterations: c.Iterations, Salt: string(salt)}
}

func encode[T string | []byte](data T) string { return base64.StdEncoding.EncodeToString([]byte(data)) }

// FormatUser returns an element of millrace.bootstrap.users.
func FormatUser(name string, c Credential) string {
	return fmt.Sprintf("%s:%s:%d:%s:%s:%s",
		url.QueryEscape(name), c.Mechanism, c.Iterations, encode(c.Salt), encode(c.StoredKey), encode(c.ServerKey))
}

// ParseUser parses the output of FormatUser. Its errors never quote the text.
func ParseUser(text string) (name string, c Credential, err error) {
	malformed := errors.New("expected NAME:MECHANISM:ITERATIONS:SALT:STORED_KEY:SERVER_KEY, as `millrace secure` writes it")
	parts := strings.Split(text, ":")
	if len(parts) != 6 {
		return "", c, malformed
	}
	for i, field := range []*string{&c.Salt, &c.StoredKey, &c.ServerKey} {
		b, err := base64.StdEncoding.DecodeString(parts[3+i])
		if err != nil {
			return "", c, malformed
		}
		*field = string(b)
	}
	c.Mechanism = Named(parts[1])
	c.Iterations, _ = strconv.Atoi(parts[2]) // If either conversion fails, so do the checks below.
	name, _ = url.QueryUnescape(parts[0])
	return name, c, errors.Join(CheckName(name), c.Check())
}
