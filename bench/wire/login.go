package wire

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
)

// login authenticates once; a run must end before connections.max.reauth.ms.
func (c *Conn) login(ctx context.Context, mechanism sasl.Mechanism) error {
	handshake, err := Call[*kmsg.SASLHandshakeResponse](c, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: mechanism.Name()})
	if err = errors.Join(err, kerr.ErrorForCode(handshake.ErrorCode)); err != nil {
		return err
	}
	session, message, err := mechanism.Authenticate(ctx, c.address)
	for done := false; !done && err == nil; {
		var resp *kmsg.SASLAuthenticateResponse
		resp, err = Call[*kmsg.SASLAuthenticateResponse](c, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: message})
		err = errors.Join(err, kerr.ErrorForCode(resp.ErrorCode))
		if err == nil {
			done, message, err = session.Challenge(resp.SASLAuthBytes)
		}
	}
	return err
}
