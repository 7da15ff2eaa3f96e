package wire

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
)

const (
	// frameBytesMax limits a response to about twice the largest fetch that this package's users request.
	frameBytesMax = 128 << 20
	readBuffer    = 64 << 10
	dialTimeout   = 10 * time.Second
)

// Protocol is what a listener speaks.
type Protocol int

// The protocols.
const (
	Kafka Protocol = iota
	KafkaTLS
	MQTT
)

// String implements fmt.Stringer.
func (p Protocol) String() string { return [...]string{"Kafka", "Kafka over TLS", "MQTT"}[p] }

// Conn is a connection to a broker. One goroutine may write while another reads.
type Conn struct {
	raw     net.Conn
	in      *bufio.Reader
	frame   []byte
	out     []byte // The buffer of Send.
	address string

	// Sent and Received count bytes. Only the writing goroutine may access Sent, and only the reading one Received.
	Sent, Received int64
}

// Dial connects to HOST:PORT. The connection is closed when ctx is done, which unblocks pending calls.
func Dial(ctx context.Context, address string) (*Conn, error) { return Dialer{}.Dial(ctx, address) }

// Dialer connects to secured brokers. The zero value is plaintext without a login.
type Dialer struct {
	TLS  *tls.Config
	SASL sasl.Mechanism
}

// Dial is like the package's Dial, and also performs the TLS handshake and SASL authentication.
func (d Dialer) Dial(ctx context.Context, address string) (*Conn, error) {
	plain := &net.Dialer{Timeout: dialTimeout}
	dial := plain.DialContext
	if d.TLS != nil {
		dial = (&tls.Dialer{NetDialer: plain, Config: d.TLS}).DialContext
	}
	raw, err := dial(ctx, "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", address, err)
	}
	context.AfterFunc(ctx, func() { raw.Close() })
	c := &Conn{raw: raw, in: bufio.NewReaderSize(raw, readBuffer), address: address}
	if d.SASL != nil {
		_ = raw.SetDeadline(time.Now().Add(dialTimeout)) // This fails only on a closed connection, as the login then does.
		if err := errors.Join(c.login(ctx, d.SASL), raw.SetDeadline(time.Time{})); err != nil {
			c.Close()
			return nil, fmt.Errorf("log in at %s: %w", address, err)
		}
	}
	return c, nil
}

// Write sends bytes and returns when the kernel has them.
func (c *Conn) Write(b []byte) error {
	if _, err := c.raw.Write(b); err != nil {
		return fmt.Errorf("send to %s: %w", c.address, err)
	}
	c.Sent += int64(len(b))
	return nil
}

// Read returns the next response without its length prefix. The bytes are valid until the next call.
func (c *Conn) Read() ([]byte, error) {
	head, err := c.in.Peek(4)
	if err != nil {
		return nil, fmt.Errorf("receive from %s: %w", c.address, err)
	}
	size := binary.BigEndian.Uint32(head)
	if size > frameBytesMax {
		return nil, fmt.Errorf("receive from %s: a response of %d bytes exceeds the limit of %d", c.address, size, frameBytesMax)
	}
	c.in.Discard(4)
	if int(size) > cap(c.frame) {
		c.frame = make([]byte, size+size/4)
	}
	c.frame = c.frame[:size]
	if _, err := io.ReadFull(c.in, c.frame); err != nil {
		return nil, fmt.Errorf("receive from %s: %w", c.address, err)
	}
	c.Received += 4 + int64(size)
	return c.frame, nil
}

// Ready reports whether a whole response is buffered, so that Read will not block.
func (c *Conn) Ready() bool {
	if c.in.Buffered() < 4 {
		return false
	}
	head, err := c.in.Peek(4)
	return err == nil && c.in.Buffered()-4 >= int(binary.BigEndian.Uint32(head))
}

// Interrupt makes a pending Read, and every later one, fail.
func (c *Conn) Interrupt() {
	// Fails only on a closed connection, where Read fails anyway.
	_ = c.raw.SetReadDeadline(time.Unix(1, 0))
}

// Close closes the connection.
func (c *Conn) Close() { c.raw.Close() }
