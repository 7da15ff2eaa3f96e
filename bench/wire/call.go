package wire

import (
	"cmp"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Send encodes and writes a request at the version that is set in it.
func (c *Conn) Send(request kmsg.Request) error {
	c.out = appendHeader(c.out[:0], request.Key(), request.GetVersion())
	if request.IsFlexible() {
		c.out = append(c.out, 0) // no tagged fields
	}
	c.out = finish(request.AppendTo(c.out))
	return c.Write(c.out)
}

// Receive reads the response to the oldest request that Send wrote.
func Receive[R kmsg.Response](c *Conn, request kmsg.Request) (R, error) {
	response := request.ResponseKind().(R)
	frame, err := c.Read()
	if err != nil {
		return response, err
	}
	header := 4
	if request.IsFlexible() {
		header++
	}
	if err := response.ReadFrom(frame[min(header, len(frame)):]); err != nil {
		return response, fmt.Errorf("%s from %s: %w", kmsg.NameForKey(request.Key()), c.address, err)
	}
	return response, nil
}

// Call is Send and Receive. A client library would add its own caches, retries and backoff to the figures.
func Call[R kmsg.Response](c *Conn, request kmsg.Request) (R, error) {
	if err := c.Send(request); err != nil {
		return request.ResponseKind().(R), err
	}
	return Receive[R](c, request)
}

// AwaitAcks reads the response to a Produce request, and fails unless all its batches are acknowledged.
func (c *Conn) AwaitAcks() error {
	frame, err := c.Read()
	if err != nil {
		return err
	}
	acks, err := ParseProduce(nil, frame)
	if err != nil || len(acks) == 0 {
		return cmp.Or(err, errShort)
	}
	for _, ack := range acks {
		if ack.Code != 0 {
			return kerr.ErrorForCode(ack.Code)
		}
	}
	return nil
}
