package mirror

import (
	"bytes"
	"net"
	"sync"
	"testing"

	bt "millrace/test/brokertest"
)

// gateway sits in front of a source that advertises the gateway's address. Unlike a proxy, it keeps its clients connected while
// the source restarts.
type gateway struct {
	closed sync.RWMutex // while it is locked, requests wait
	source string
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
			go g.serve(client)
		}
	}()
	return src, g
}

func (g *gateway) serve(client net.Conn) {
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
		ours := bytes.HasPrefix(request[clientIDAt:], []byte("millrace-"))
		if ours {
			g.closed.RLock()
		}
		response, err := exchange(request)
		if err != nil && server != nil {
			server.Close()
			server = nil
			response, err = exchange(request)
		}
		if ours {
			g.closed.RUnlock()
		}
		if err != nil {
			return
		}
		if _, err := client.Write(response); err != nil {
			return
		}
	}
}
