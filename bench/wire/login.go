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
	handshake := kmsg.SASLHandshakeResponse{Version: 1}
	err := c.call(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: mechanism.Name()}, &handshake)
	if err = errors.Join(err, kerr.ErrorForCode(handshake.ErrorCode)); err != nil {
		return err
	}
	session, message, err := mechanism.Authenticate(ctx, c.address)
	for done := false; !done && err == nil; {
		var resp kmsg.SASLAuthenticateResponse
		err = c.call(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: message}, &resp)
		if err = errors.Join(err, kerr.ErrorForCode(resp.ErrorCode)); err == nil {
			done, message, err = session.Challenge(resp.SASLAuthBytes)
		}
	}
	return err
}

// call is for versions without tagged fields.
func (c *Conn) call(req kmsg.Request, resp kmsg.Response) error {
	if err := c.Write(finish(req.AppendTo(appendHeader(nil, req.Key(), req.GetVersion())))); err != nil {
		return err
	}
	frame, err := c.Read()
	if err != nil {
		return err
	}
	return resp.ReadFrom(frame[min(4, len(frame)):])
}
