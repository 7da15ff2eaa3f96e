package netio

import (
	"crypto/tls"
	"encoding/binary"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	v1Header = "PROXY TCP4 192.0.2.1 192.0.2.2 1000 9092\r\n"
	v2Body   = "\xc0\x00\x02\x01\xc0\x00\x02\x02\x03\xe8\x23\x84" // the same addresses
)

func v2Header(command, family byte, body string) string {
	return string(binary.BigEndian.AppendUint16(append([]byte(proxyV2Signature), command, family), uint16(len(body)))) + body
}

func TestParseProxyHeader(t *testing.T) {
	valid := func(header, want string) {
		t.Helper()
		for end := range len(header) {
			if _, n, err := parseProxyHeader([]byte(header[:end])); n != 0 || err != nil {
				t.Errorf("%q: %d, %v", header[:end], n, err)
			}
		}
		wanted, _ := netip.ParseAddrPort(want)
		if client, n, err := parseProxyHeader([]byte(header + "rest\r\n")); client != wanted || n != len(header) || err != nil {
			t.Errorf("%q: %v, %d, %v", header, client, n, err)
		}
	}
	valid(v1Header, "192.0.2.1:1000")
	valid("PROXY TCP6 2001:db8::1 ::1 65535 1\r\n", "[2001:db8::1]:65535")
	valid("PROXY TCP6 ::ffff:192.0.2.1 ::1 1 1\r\n", "192.0.2.1:1")
	valid("PROXY UNKNOWN\r\n", "")
	valid("PROXY UNKNOWN ::1 ::1 1 1\r\n", "")
	valid(v2Header(0x21, 0x11, v2Body), "192.0.2.1:1000")
	valid(v2Header(0x21, 0x11, v2Body+"\x04\x00\x02\x00\x00"), "192.0.2.1:1000")
	valid(v2Header(0x21, 0x21, string(netip.MustParseAddr("2001:db8::1").AsSlice())+strings.Repeat("\x00", 17)+"\x07\x00\x01"),
		"[2001:db8::1]:7")
	valid(v2Header(0x20, 0x00, ""), "")
	valid(v2Header(0x20, 0x11, v2Body), "")
	valid(v2Header(0x21, 0x31, strings.Repeat("\x00", 216)), "")

	invalid := func(want error, headers ...string) {
		t.Helper()
		for _, header := range headers {
			if _, _, err := parseProxyHeader([]byte(header)); err != want {
				t.Errorf("%.60q: %v, want %v", header, err, want)
			}
		}
	}
	invalid(errProxyMissing, "\x00", "PROXI", "GET / HTTP/1.1\r\n", "\r\n\r\nx")
	invalid(errProxyOversized, "PROXY "+strings.Repeat("x", 101), v2Header(0x21, 0x11, strings.Repeat("x", 5000))[:16])
	invalid(errProxyMalformed, "PROXY \n", "PROXY \r\n", "PROXY UNKNOWN\n", "PROXY UDP4 192.0.2.1 192.0.2.2 1 1\r\n",
		"PROXY TCP4 ::1 ::1 1 1\r\n", "PROXY TCP4 [::1] [::1] 1 1\r\n",
		"PROXY TCP6 192.0.2.1 192.0.2.2 1 1\r\n", "PROXY TCP6 fe80::1%x ::1 1 1\r\n",
		"PROXY TCP4 192.0.2.1 x 1 1\r\n", "PROXY TCP4 192.0.2.1 192.0.2.2 65536 1\r\n", "PROXY TCP4 192.0.2.1 192.0.2.2 1\r\n",
		v2Header(0x11, 0x11, v2Body), v2Header(0x22, 0x11, v2Body), v2Header(0x21, 0x12, v2Body),
		v2Header(0x21, 0x21, v2Body), v2Header(0x21, 0x11, v2Body[:11]))
}

func FuzzProxyHeader(f *testing.F) {
	f.Add([]byte(v1Header))
	f.Add([]byte(v2Header(0x21, 0x11, v2Body)))
	f.Fuzz(func(t *testing.T, b []byte) {
		if _, n, err := parseProxyHeader(b); n > len(b) || n == 0 && err == nil && len(b) >= proxyV2BytesMax {
			t.Errorf("%d of %d bytes, %v", n, len(b), err)
		}
	})
}

// behindProxy makes a server that answers each frame with its connection's address, and takes headers from a network.
func behindProxy(o Options, network string) Options {
	if o.Listeners == nil {
		o.Listeners = []Listener{{Name: "PLAINTEXT", Address: "127.0.0.1:0"}}
	}
	o.Listeners[0].Proxies = []netip.Prefix{netip.MustParsePrefix(network)}
	o.Listeners[0].Handler = &handler{onFrame: func(x *Exchange) { x.Reply(reply(x, []byte(x.Conn.RemoteAddress()))) }}
	return o
}

func wantAddress(t *testing.T, c net.Conn, before, want string) {
	t.Helper()
	send(t, c, appendFrame([]byte(before), []byte("who")))
	if got := string(receive(t, c)); got != want {
		t.Errorf("after %q the address is %s, want %s", before, got, want)
	}
}

func TestProxyHeaderNamesTheClient(t *testing.T) {
	s := start(t, behindProxy(Options{Loops: 2, HandshakeTimeout: time.Hour}, "127.0.0.0/8"))
	for _, header := range []string{v1Header, v2Header(0x21, 0x11, v2Body)} {
		wantAddress(t, dial(t, s), header, "192.0.2.1:1000")
		c := dial(t, s)
		for i := range len(header) {
			send(t, c, []byte{header[i]})
			time.Sleep(time.Millisecond) // makes separate reads likely
		}
		wantAddress(t, c, "", "192.0.2.1:1000")
	}
	for _, header := range []string{"PROXY UNKNOWN\r\n", v2Header(0x20, 0, "")} {
		c := dial(t, s)
		wantAddress(t, c, header, c.LocalAddr().String())
	}
	for _, check := range []string{"", "PROXY", v2Header(0x20, 0, "")} {
		c := dial(t, s)
		send(t, c, []byte(check))
		must(t, c.CloseWrite())
		closedByPeer(t, c)
	}
	if n := s.metrics.Closed(CauseProxy); n != 0 {
		t.Errorf("%d health checks count as faults", n)
	}
	unfinished := dial(t, s)
	wantAddress(t, dial(t, s), v1Header, "192.0.2.1:1000") // so the one before was accepted
	must(t, s.Stop(t.Context()))
	closedByPeer(t, unfinished)
}

func TestProxyHeaderPrecedesTLS(t *testing.T) {
	plain, client := startTLS(t, Options{})
	s := start(t, behindProxy(Options{Listeners: slices.Clone(plain.options.Listeners), HandshakeTimeout: time.Hour}, "127.0.0.0/8"))
	c := dial(t, s)
	send(t, c, []byte(v1Header))
	wantAddress(t, tls.Client(c, client), "", "192.0.2.1:1000")

	c = dial(t, plain)
	send(t, c, []byte(v1Header))
	eventually(t, "an unexpected header is recognized", func() bool { return plain.metrics.Closed(CauseProxy) == 1 })
}

func TestProxyHeaderCountsOnlyFromListedAddresses(t *testing.T) {
	s := start(t, behindProxy(Options{}, "192.0.2.0/24"))
	c := dial(t, s)
	wantAddress(t, c, "", c.LocalAddr().String())
	for _, header := range []string{v1Header, v2Header(0x21, 0x11, v2Body)} {
		c := dial(t, s)
		send(t, c, appendFrame([]byte(header), []byte("who")))
		closedByPeer(t, c)
	}
}

func TestConnectionLimitsCountTheProxysClients(t *testing.T) {
	s := start(t, behindProxy(Options{ConnectionsMaxPerAddress: 1, HandshakeTimeout: time.Hour}, "127.0.0.0/8"))
	wantAddress(t, dial(t, s), v1Header, "192.0.2.1:1000")
	wantAddress(t, dial(t, s), "PROXY TCP4 192.0.2.3 192.0.2.2 1 1\r\n", "192.0.2.3:1")
	c := dial(t, s)
	send(t, c, []byte(v1Header))
	closedByPeer(t, c)
	if n := s.metrics.RefusedPerAddress.Load(); n != 1 {
		t.Errorf("%d connections refused", n)
	}
}

func TestBadAndSlowProxyHeadersAreClosed(t *testing.T) {
	s := start(t, behindProxy(Options{HandshakeTimeout: 50 * time.Millisecond}, "127.0.0.0/8"))
	starts := []string{"", "PROXY TCP4", "\x00\x00\x00\x01x", "PROXY x\r\n", proxyV2Signature + "\x21\x11\xff\xff"}
	for _, first := range starts {
		c := dial(t, s)
		send(t, c, []byte(first))
		closedByPeer(t, c)
	}
	if closed, admitted := s.metrics.Closed(CauseProxy), s.metrics.ConnectionsTotal.Load(); closed != int64(len(starts)) || admitted != 0 {
		t.Errorf("%d closed, %d admitted", closed, admitted)
	}
}

func TestL14SlowProxyHeadersAreNotDroppedForOthers(t *testing.T) {
	const free = 700
	s := start(t, behindProxy(Options{HandshakeTimeout: time.Hour, ConnectionsMax: free}, "127.0.0.0/8"))
	var slow []net.Conn
	for range proxiedMin + 10 {
		slow = append(slow, dial(t, s))
	}
	wantAddress(t, dial(t, s), v1Header, "192.0.2.1:1000")
	for len(slow) < free {
		slow = append(slow, dial(t, s))
	}
	eventually(t, "those that wait count", func() bool { return s.limits.count() > (free-proxiedMin)/2 })
	if open := s.limits.count(); open > (free-proxiedMin)/2+2 {
		t.Errorf("%d of %d connections are taken", open, free)
	}
	for _, c := range slow {
		wantAddress(t, c, v1Header, "192.0.2.1:1000")
		c.Close()
	}
	eventually(t, "only the prompt client is left", func() bool { return s.limits.count() == 1 })
}
