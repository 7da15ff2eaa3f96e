package scram

import (
	"crypto/hmac"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"

	"millrace/access/sasl"
)

const messageBytesMax = 4096

// Exchange is the server's side of one login: Begin, Challenge, Finish.
type Exchange struct {
	User string

	header, clientNonce, nonce string
	transcript                 string
	credential                 Credential
}

// Begin reads the client's first message.
func Begin(message []byte) (*Exchange, error) {
	if len(message) > messageBytesMax {
		return nil, sasl.ErrMalformed
	}
	text := string(message)
	authorizationID, bare, err := sasl.CutHeader(text)
	if err != nil {
		return nil, err
	}
	fields := strings.Split(bare, ",")
	if len(fields) < 2 || !strings.HasPrefix(fields[0], "n=") || !strings.HasPrefix(fields[1], "r=") || fields[1] == "r=" {
		return nil, sasl.ErrMalformed
	}
	user, err := sasl.UnescapeName(fields[0][2:])
	switch {
	case err != nil:
		return nil, err
	case authorizationID != "" && authorizationID != user:
		return nil, sasl.ErrAuthorizationID
	case slices.Contains(fields[2:], "tokenauth=true"):
		return nil, errors.New("delegation tokens are not supported: log in as a user")
	}
	return &Exchange{User: user, header: text[:len(text)-len(bare)], clientNonce: fields[1][2:], transcript: bare}, nil
}

// Challenge returns the server's first message. The nonce must be random, printable and without a comma.
func (x *Exchange) Challenge(c Credential, nonce string) []byte {
	x.credential, x.nonce = c, x.clientNonce+nonce
	message := fmt.Sprintf("r=%s,s=%s,i=%d", x.nonce, encode(c.Salt), c.Iterations)
	x.transcript += "," + message
	return []byte(message)
}

// Finish verifies the client's last message and returns the server's.
func (x *Exchange) Finish(message []byte) (reply []byte, ok bool) {
	if len(message) > 3*messageBytesMax {
		return nil, false
	}
	c := x.credential
	signed, encoded, _ := strings.Cut(string(message), ",p=")
	proof, err := base64.StdEncoding.DecodeString(encoded)
	fields := strings.SplitN(signed, ",", 3)
	if err != nil || len(proof) != c.Mechanism.KeyBytes() || len(fields) < 2 || fields[0] != "c="+encode(x.header) {
		return nil, false
	}
	if fields[1] != "r="+x.nonce && fields[1] != "r="+x.clientNonce+x.nonce { // Older librdkafka repeats its own nonce.
		return nil, false
	}
	transcript := x.transcript + "," + signed
	subtle.XORBytes(proof, proof, c.Mechanism.mac([]byte(c.StoredKey), transcript))
	if !hmac.Equal(c.Mechanism.sum(proof), []byte(c.StoredKey)) {
		return nil, false
	}
	return []byte("v=" + encode(c.Mechanism.mac([]byte(c.ServerKey), transcript))), true
}
