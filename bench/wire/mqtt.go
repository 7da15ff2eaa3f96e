package wire

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"time"
)

// The first bytes of MQTT 3.1.1 packets. A PUBLISH adds its QoS, shifted by one.
const (
	mqttConnect   = 0x10
	mqttConnack   = 0x20
	MQTTPublish   = 0x30
	MQTTPuback    = 0x40
	mqttSubscribe = 0x82
	mqttSuback    = 0x90
)

// DialMQTT opens a clean MQTT 3.1.1 session.
func DialMQTT(ctx context.Context, address, clientID string) (*Conn, error) {
	const version, cleanSession = 4, 2
	c, err := Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	body := appendString(append(appendString(nil, "MQTT"), version, cleanSession, 0xff, 0xff), clientID)
	if err := c.exchange(mqttConnect, body, mqttConnack, 0, 0); err != nil {
		c.Close()
		return nil, fmt.Errorf("MQTT CONNECT: %w", err)
	}
	return c, nil
}

// Subscribe returns once the QoS is granted.
func (c *Conn) Subscribe(filter string, qos byte) error {
	return c.exchange(mqttSubscribe, append(appendString([]byte{0, 1}, filter), qos), mqttSuback, 0, 1, qos)
}

func (c *Conn) exchange(kind byte, body []byte, wantKind byte, want ...byte) error {
	defer time.AfterFunc(dialTimeout, c.Close).Stop()
	if err := c.Write(append(binary.AppendUvarint([]byte{kind}, uint64(len(body))), body...)); err != nil {
		return err
	}
	kind, got, err := c.ReadPacket()
	if err == nil && (kind != wantKind || !bytes.Equal(got, want)) {
		err = fmt.Errorf("%s answered %02x %.16x instead of %02x %x", c.address, kind, got, wantKind, want)
	}
	return err
}

// ReadPacket returns the next MQTT packet. The body is valid until the next call.
func (c *Conn) ReadPacket() (kind byte, body []byte, err error) {
	var size uint64
	kind, err = c.in.ReadByte()
	if err == nil {
		size, err = binary.ReadUvarint(c.in)
	}
	if err == nil && size > frameBytesMax {
		err = fmt.Errorf("a packet of %d bytes is too large", size)
	}
	if err == nil {
		c.frame = slices.Grow(c.frame[:0], int(size))[:size]
		_, err = io.ReadFull(c.in, c.frame)
	}
	if err != nil {
		return 0, nil, fmt.Errorf("receive from %s: %w", c.address, err)
	}
	return kind, c.frame, nil
}

// Drained reports whether the read buffer is empty.
func (c *Conn) Drained() bool { return c.in.Buffered() == 0 }

// AppendPublish appends a PUBLISH of QoS 0 or 1.
func AppendPublish(dst []byte, name string, qos byte, id uint16, payload []byte) []byte {
	dst = binary.AppendUvarint(append(dst, MQTTPublish|qos<<1), uint64(2+len(name)+2*int(qos)+len(payload)))
	dst = appendString(dst, name)
	if qos > 0 {
		dst = binary.BigEndian.AppendUint16(dst, id)
	}
	return append(dst, payload...)
}
