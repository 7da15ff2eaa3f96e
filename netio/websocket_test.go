package netio

import (
	"bytes"
	"crypto/rand"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/gorilla/websocket"

	"millrace/access/certs/certstest"
	"millrace/perf"
)

const upgradeRequest = "GET /x HTTP/1.1\r\nHost: h\r\nConnection: keep-alive, Upgrade\r\nUpgrade: WebSocket\r\n" +
	"Sec-WebSocket-Version: 13\r\n" +
	"Sec-WebSocket-Protocol: other, echo\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n"

func TestWebSocketStreamsSurviveCutsAndBackpressure(t *testing.T) {
	var stream []byte
	for i := range 200 {
		payload := make([]byte, 1<<(i%20)+i)
		rand.Read(payload)
		stream = appendFrame(stream, payload)
	}
	ca := certstest.New(t)
	for scheme, listeners := range map[string][]Listener{"ws": {{Name: "WS", Address: "127.0.0.1:0"}}, "wss": tlsListener(ca.Server())} {
		listeners[0].WebSocket = []string{"echo"}
		s := start(t, Options{Loops: 1, OutboundBytesMax: 64 << 10, Listeners: listeners})
		dialer := websocket.Dialer{Subprotocols: []string{"echo"}, TLSClientConfig: ca.ClientConfig(), WriteBufferSize: 100_000,
			NetDial: func(_, _ string) (net.Conn, error) { return cutConn{dial(t, s), 20_000}, nil }}
		c, _, err := dialer.Dial(scheme+"://"+s.Addresses()[0], nil)
		must(t, err)
		go func() {
			for i, rest := 0, stream; len(rest) > 0; i++ {
				n := min(len(rest), 1<<(i%19)-1)
				_ = c.WriteMessage(websocket.BinaryMessage, rest[:n])
				_ = c.WriteMessage(websocket.PingMessage, []byte("ping"))
				rest = rest[n:]
			}
			_ = c.WriteMessage(websocket.CloseMessage, nil)
		}()
		eventually(t, "backpressure", func() bool { return s.metrics.PausesOutbound.Load() > 0 })
		var got, message []byte
		for err == nil {
			_, message, err = c.ReadMessage()
			got = append(got, message...)
		}
		if !bytes.Equal(got, stream) {
			t.Fatalf("%s: got %d of %d bytes: %v", scheme, len(got), len(stream), err)
		}
		balanced(t, s)
	}
}

func TestWebSocketAnswers(t *testing.T) {
	s := start(t, Options{Listeners: []Listener{{Name: "WS", Address: "127.0.0.1:0", WebSocket: []string{"echo"}}}})
	f := func(input, wantEnd string) {
		t.Helper()
		c := dial(t, s)
		send(t, c, []byte(input))
		if got, _ := io.ReadAll(c); !strings.HasSuffix(string(got), wantEnd) {
			t.Errorf("%q: got %q, want it to end in %q", input[max(0, len(input)-20):], got, wantEnd)
		}
	}
	const refused, protocolError, mask = "subprotocol \"echo\".\n", "\x88\x02\x03\xea", "\x00\x00\x00\x00"
	f("GET / HTTP/1.1\r\nHost: h\r\n\r\n", refused)
	f("\x10\x0c\x00\x04MQTT", refused)
	f("GET "+strings.Repeat("x", upgradeBytesMax-3), refused)
	f(strings.Replace(upgradeRequest, "echo", "chat", 1), refused)
	f(upgradeRequest+"\x89\x82"+mask+"hi\x88\x80"+mask, "\x8a\x02hi\x88\x02\x03\xe8")
	f(upgradeRequest+"\x81\x80", "\x88\x02\x03\xeb")
	for _, frame := range []string{"\x82\x00", "\xc2\x80", "\x80\x80", "\x83\x80", "\x09\x80", "\x89\xfe", "\x02\x80" + mask + "\x82\x80"} {
		f(upgradeRequest+frame, protocolError)
	}
	balanced(t, s)
}

// FuzzWebSocketFrames requires that the outcome does not depend on how the input is cut.
func FuzzWebSocketFrames(f *testing.F) {
	f.Add([]byte("\x02\x83abcdxyz\x89\x81abcdp\x80\xfe\x00\x02abcd12\x82\xff\xff\x00\x00\x00\x00\x00\x00\x00abcdrest"))
	conn := &Conn{loop: &Loop{server: &Server{options: Options{Pool: perf.NewPool(1 << 20)}}}}
	f.Fuzz(func(t *testing.T, in []byte) {
		whole, cut := &webSocket{conn: conn}, &webSocket{conn: conn}
		var got []byte
		for _, b := range in {
			got = cut.unframe(got, []byte{b})
		}
		in = bytes.Clone(in)
		if want := whole.unframe(in[:0], in); !bytes.Equal(got, want) || whole.status != cut.status {
			t.Fatalf("byte by byte %q, status %d; whole %q, status %d", got, cut.status, want, whole.status)
		}
		whole.unsent.Release()
		cut.unsent.Release()
	})
}
