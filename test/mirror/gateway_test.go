package mirror

import (
	"bytes"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	bt "millrace/test/brokertest"
)

// gateway sits in front of a source that advertises the gateway's address. Unlike a proxy, it keeps its clients connected while
// the source restarts.
type gateway struct {
	bytesPerSecond atomic.Int64 // limit for each connection of the mirror and the commands, or 0 for none
	closed         sync.RWMutex // while it is locked, requests wait
	source         string
}

func sourceBehindGateway(t *testing.T) (*side, *gateway) {
	addrs, err := bt.FreeAddrs(1)
	must(t, err)
	listener, err := net.Listen("tcp", addrs[0])
	must(t, err)
	t.Cleanup(func() { listener.Close() })
	src := newMillrace(t, 1, "advertised.listeners=PLAINTEXT://"+addrs[0])
	g := &gateway{source: src.addrs[0]}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			_ = client.(*net.TCPConn).SetReadBuffer(32 << 10) // or the kernel would take a whole request at once
			go g.serve(&slowConn{Conn: client, bytesPerSecond: &g.bytesPerSecond})
		}
	}()
	return src, g
}

func (g *gateway) serve(client *slowConn) {
	defer client.Close()
	var server net.Conn
	defer func() {
		if server != nil {
			server.Close()
		}
	}()
	exchange := func(request []byte) (_ []byte, err error) {
		if server == nil {
			server, err = net.Dial("tcp", g.source)
			if err != nil {
				return nil, err
			}
		}
		_, _ = server.Write(request) // the read fails too
		return readFrame(server)
	}
	for {
		request, err := readFrame(client)
		if err != nil {
			return
		}
		const clientIDAt = 14
		client.limited = bytes.HasPrefix(request[clientIDAt:], []byte("millrace-"))
		if client.limited {
			g.closed.RLock()
		}
		response, err := exchange(request)
		if err != nil && server != nil {
			server.Close()
			server = nil
			response, err = exchange(request)
		}
		if client.limited {
			g.closed.RUnlock()
		}
		if err != nil {
			return
		}
		if _, err := io.Copy(client, struct{ io.Reader }{bytes.NewReader(response)}); err != nil { // in pieces
			return
		}
	}
}

type slowConn struct {
	net.Conn
	bytesPerSecond *atomic.Int64
	limited        bool
}

func (c *slowConn) pace(bytes int, err error) (int, error) {
	if rate := c.bytesPerSecond.Load(); rate > 0 && c.limited {
		time.Sleep(time.Duration(bytes) * time.Second / time.Duration(rate))
	}
	return bytes, err
}

func (c *slowConn) Read(p []byte) (int, error)  { return c.pace(c.Conn.Read(p)) }
func (c *slowConn) Write(p []byte) (int, error) { return c.pace(c.Conn.Write(p)) }
