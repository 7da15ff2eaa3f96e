// Package sasl parses the client messages of PLAIN (RFC 4616) and OAUTHBEARER (RFC 7628), and the GS2 header (RFC 5801).
// Its errors never quote a message.
package sasl

import (
	"errors"
	"strings"
)

// Names of mechanisms; package scram has the others.
const (
	Plain       = "PLAIN"
	OAuthBearer = "OAUTHBEARER"
)

const (
	plainBytesMax  = 4096
	bearerBytesMax = 64 << 10
)

// The reasons for refusing a message.
var (
	ErrMalformed       = errors.New("the SASL message is malformed or too long: check the client's sasl.mechanism")
	ErrAuthorizationID = errors.New("the authorization id differs from the user name: leave it empty")
)

// ParsePlain reads the only message of PLAIN.
func ParsePlain(message []byte) (user, password string, err error) {
	if len(message) > plainBytesMax {
		return "", "", ErrMalformed
	}
	parts := strings.SplitN(string(message), "\x00", 4)
	switch {
	case len(parts) != 3:
		return "", "", ErrMalformed
	case parts[0] != "" && parts[0] != parts[1]:
		return "", "", ErrAuthorizationID
	}
	return strings.Clone(parts[1]), parts[2], nil // The name is retained, and must not pin the password in memory.
}

// ParseBearer reads the first message of OAUTHBEARER. Extensions are ignored.
func ParseBearer(message []byte) (authorizationID, token string, err error) {
	if len(message) > bearerBytesMax {
		return "", "", ErrMalformed
	}
	authorizationID, rest, err := CutHeader(string(message))
	if err != nil {
		return "", "", err
	}
	_, value, _ := strings.Cut(rest, "\x01auth=")
	value, _, _ = strings.Cut(value, "\x01")
	scheme, token, _ := strings.Cut(value, " ")
	if !strings.EqualFold(scheme, "Bearer") || !strings.HasSuffix(rest, "\x01\x01") {
		return "", "", ErrMalformed
	}
	return authorizationID, strings.TrimSpace(token), nil
}

// CutHeader splits off the GS2 header. Channel binding is not offered, so a client that demands it is refused.
func CutHeader(message string) (authorizationID, rest string, err error) {
	parts := strings.SplitN(message, ",", 3)
	if len(parts) != 3 || parts[0] != "n" && parts[0] != "y" || parts[1] != "" && !strings.HasPrefix(parts[1], "a=") {
		return "", "", ErrMalformed
	}
	authorizationID, err = UnescapeName(strings.TrimPrefix(parts[1], "a="))
	return authorizationID, parts[2], err
}

// UnescapeName decodes the commas and equals signs of a name.
func UnescapeName(name string) (string, error) {
	if strings.Count(name, "=") != strings.Count(name, "=2C")+strings.Count(name, "=3D") {
		return "", ErrMalformed
	}
	return strings.ReplaceAll(strings.ReplaceAll(name, "=2C", ","), "=3D", "="), nil
}
