package mirror

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// proxy sits in front of a source that advertises the proxy's address. Its hooks see the whole frames of the mirror's
// connections.
type proxy struct {
	onRequest  atomic.Pointer[func(key int16)]
	onResponse atomic.Pointer[func(frame []byte)]
	// rewriteFetch replaces the Fetch responses for all clients.
	rewriteFetch atomic.Pointer[func(version int16, frame []byte) []byte]

	// Once switched is closed, the connections of the client id "moving" end, and its new ones go to target.
	switched chan struct{}
	target   string
}

func proxiedSource(t *testing.T) (*side, *proxy) {
	addrs, err := bt.FreeAddrs(1)
	must(t, err)
	listener, err := net.Listen("tcp", addrs[0])
	must(t, err)
	t.Cleanup(func() { listener.Close() })
	src := newMillrace(t, 1, "advertised.listeners=PLAINTEXT://"+addrs[0], "group.initial.rebalance.delay.ms=0")
	x := &proxy{switched: make(chan struct{})}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go x.serve(client, src.addrs[0])
		}
	}()
	return src, x
}

func (x *proxy) serve(client net.Conn, addr string) {
	defer client.Close()
	first, err := readFrame(client)
	if err != nil {
		return
	}
	const clientIDAt = 14
	ofMirror := bytes.HasPrefix(first[clientIDAt:], []byte("millrace-mirror"))
	moving := bytes.HasPrefix(first[clientIDAt:], []byte("moving"))
	if moving {
		select {
		case <-x.switched:
			addr = x.target
		default:
			go func() { <-x.switched; client.Close() }()
		}
	}
	server, err := net.Dial("tcp", addr)
	if err != nil {
		return
	}
	var fetches sync.Map // Their versions, by correlation id.
	go relay(client, server, func(frame []byte) []byte {
		if hook := x.onResponse.Load(); hook != nil && ofMirror {
			(*hook)(frame)
		}
		if version, ok := fetches.LoadAndDelete(string(frame[4:8])); ok && x.rewriteFetch.Load() != nil {
			return (*x.rewriteFetch.Load())(version.(int16), frame)
		}
		return frame
	})
	relay(server, io.MultiReader(bytes.NewReader(first), client), func(frame []byte) []byte {
		if hook := x.onRequest.Load(); hook != nil && ofMirror {
			(*hook)(int16(binary.BigEndian.Uint16(frame[4:])))
		}
		if binary.BigEndian.Uint16(frame[4:]) == 1 {
			fetches.Store(string(frame[8:12]), int16(binary.BigEndian.Uint16(frame[6:])))
		}
		return frame
	})
}

// before runs f once, before the first request of a kind reaches the source while a condition holds. Requests that the mirror
// repeats meanwhile wait too.
func (x *proxy) before(key kmsg.Key, holds func() bool, f func()) {
	var mu sync.Mutex
	done := false
	x.onRequest.Store(new(func(seen int16) {
		if seen != key.Int16() {
			return
		}
		mu.Lock()
		defer mu.Unlock()
		if !done && holds() {
			done = true
			f()
		}
	}))
}

func always() bool { return true }

func readFrame(from io.Reader) ([]byte, error) {
	frame := make([]byte, 4)
	if _, err := io.ReadFull(from, frame); err != nil {
		return nil, err
	}
	frame = append(frame, make([]byte, binary.BigEndian.Uint32(frame))...)
	_, err := io.ReadFull(from, frame[4:])
	return frame, err
}

func relay(to net.Conn, from io.Reader, pass func(frame []byte) []byte) {
	defer to.Close()
	for {
		frame, err := readFrame(from)
		if err != nil {
			return
		}
		if _, err := to.Write(pass(frame)); err != nil {
			return
		}
	}
}
