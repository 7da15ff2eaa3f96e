package netio

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"testing"
	"time"

	"millrace/perf"
)

// The second protocol of the tests is framed like MQTT: a type byte and a varint length, which may be 0.
const (
	typedName = "TYPED"
	typedKind = 0x30
)

func typedFraming(start []byte) (headBytes, frameBytes int) {
	size, n := binary.Uvarint(start[1:])
	if n == 0 {
		return 0, 0
	}
	return 1 + n, int(size)
}

func appendTyped(dst, payload []byte) []byte {
	return append(binary.AppendUvarint(append(dst, typedKind), uint64(len(payload))), payload...)
}

func readTyped(r io.Reader) ([]byte, error) {
	head := make([]byte, 2, HeadBytesMax)
	_, err := io.ReadFull(r, head)
	for err == nil && head[len(head)-1] >= 0x80 {
		head = append(head, 0)
		_, err = io.ReadFull(r, head[len(head)-1:])
	}
	if err != nil {
		return nil, err
	}
	_, size := typedFraming(head)
	frame := make([]byte, size)
	_, err = io.ReadFull(r, frame)
	return frame, err
}

// protocol is a client's view of a server with two listeners.
type protocol struct {
	listeners   []Listener // the client's comes first
	appendFrame func(dst, payload []byte) []byte
	readFrame   func(r io.Reader) ([]byte, error)
}

func overBoth(t *testing.T, test func(*testing.T, protocol)) {
	plain := Listener{Name: "PLAINTEXT", Address: "127.0.0.1:0"}
	typed := Listener{Name: typedName, Address: "127.0.0.1:0", Framing: typedFraming}
	t.Run("length-prefixed", func(t *testing.T) { test(t, protocol{[]Listener{plain, typed}, appendFrame, readFrame}) })
	t.Run("typed", func(t *testing.T) { test(t, protocol{[]Listener{typed, plain}, appendTyped, readTyped}) })
}

func (p protocol) start(t testing.TB, o Options) *Server {
	o.Listeners = p.listeners
	return start(t, o)
}

func (p protocol) receive(t testing.TB, r io.Reader) []byte {
	t.Helper()
	frame, err := p.readFrame(r)
	must(t, err)
	return frame
}

// Both handlers set their timers in the same turn of one loop, and answer when those fire.
func TestListenersHaveTheirOwnFramingHandlerAndTimer(t *testing.T) {
	var held [2]*Exchange
	var handlers [2]handler
	for i := range handlers {
		handlers[i].onTimer = func(*Loop) { held[i].Reply(reply(held[i], append([]byte{byte(i), held[i].Kind}, held[i].Frame...))) }
		handlers[i].onFrame = func(x *Exchange) {
			x.Retain()
			held[i] = x
			if held[1-i] != nil {
				x.Conn.Loop().SetTimer(&handlers[0], time.Now().Add(5*time.Millisecond))
				x.Conn.Loop().SetTimer(&handlers[1], time.Now())
			}
		}
	}
	s := start(t, Options{Loops: 1, Listeners: []Listener{
		{Name: typedName, Address: "127.0.0.1:0", Handler: &handlers[0], Framing: typedFraming},
		{Name: "PLAINTEXT", Address: "127.0.0.1:0", Handler: &handlers[1]},
	}})
	typed := dial(t, s)
	plain, err := net.Dial("tcp", s.Addresses()[1])
	must(t, err)
	defer plain.Close()
	must(t, plain.SetDeadline(time.Now().Add(time.Minute)))
	send(t, typed, appendTyped(nil, nil))
	send(t, plain, appendFrame(nil, []byte("p")))
	if got, err := readTyped(typed); !bytes.Equal(got, []byte{0, typedKind}) {
		t.Errorf("typed: % x, %v", got, err)
	}
	if got := receive(t, plain); !bytes.Equal(got, []byte{1, 0, 'p'}) {
		t.Errorf("length-prefixed: % x", got)
	}
	send(t, typed, bytes.Repeat([]byte{0x80}, HeadBytesMax)) // a head without an end
	closedByPeer(t, typed)
	balanced(t, s)
}

func TestHeadsOfVaryingSizeInEveryCut(t *testing.T) {
	var stream []byte
	for _, size := range []int{0, 0, 1, 127, 128, 0, 20_000, 3, 0} {
		stream = appendTyped(stream, bytes.Repeat([]byte{0xff}, size))
	}
	pool := perf.NewPool(1 << 20)
	for cut := 1; cut < 300; cut++ {
		a := assembler{framing: typedFraming}
		var got []byte
		for chunk := range slices.Chunk(stream, cut) {
			for len(chunk) > 0 {
				frame, owned, rest, _ := a.next(pool, chunk, func(int) Cause { return 0 })
				chunk = rest
				if frame != nil {
					got = appendTyped(got, frame)
				}
				owned.Release()
			}
		}
		if !bytes.Equal(got, stream) {
			t.Fatalf("frames differ when the stream arrives %d bytes at a time", cut)
		}
	}
}
