package mqtt

import (
	"bytes"
	"fmt"
	"net"
	"testing"

	"github.com/gorilla/websocket"
	"golang.org/x/sys/unix"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

// burst returns a CONNECT and publishes, each behind a SUBSCRIBE, for which the broker pauses reading and writes an answer.
func burst(name string, count int) []byte {
	p := message(name, "x", 0)
	connect := bt.MQTTConnect(withWill(persistent(v3, name), name))
	return append(connect, bytes.Repeat(p.Append(bt.MQTTSubscribe(v3, "quiet", 0), v3), count)...)
}

// abort resets a connection once the broker's kernel has all that was written.
func (f *fixture) abort(c net.Conn) {
	raw, _ := c.(*net.TCPConn).SyscallConn()
	raw.Control(func(fd uintptr) {
		bt.Eventually(f, "all is sent", func() bool {
			n, _ := unix.IoctlGetInt(int(fd), unix.SIOCOUTQ)
			return n == 0
		})
	})
	c.(*net.TCPConn).SetLinger(0)
	c.Close()
}

func TestMessagesBeforeAResetAreStored(t *testing.T) {
	const count = 100
	f := shared(t)
	for _, scheme := range []string{"mqtt", "ws"} {
		for _, disconnects := range []bool{true, false} {
			name := fmt.Sprint("reset/", scheme, "/", disconnects)
			watcher, raw := f.client(v3).Subscribe(name, 0), burst(name, count)
			if disconnects {
				raw = append(raw, packet.TypeDisconnect, 0)
			}
			if scheme == "mqtt" {
				f.abort(bt.DialMQTT(t, f.addr, v3).Send(raw).Conn)
			} else {
				c, _, err := (&websocket.Dialer{Subprotocols: []string{"mqtt"}}).Dial("ws://"+f.broker.MQTTAddr(t, "ws"), nil)
				if err != nil {
					t.Fatal(err)
				}
				c.WriteMessage(websocket.BinaryMessage, raw)
				c.WriteMessage(websocket.CloseMessage, nil)
				f.abort(c.NetConn())
			}
			for range count {
				watcher.Expect(name + " x q0")
			}
			if !disconnects {
				watcher.Expect(name + " gone q0")
			}
			f.connect(persistent(v3, name), oldSession)
			f.nothingMore(watcher, name)
		}
	}
}

func TestMessagesBeforeATakeoverAreStored(t *testing.T) {
	const name, count = "takeover/burst", 10
	f := shared(t)
	bt.DialMQTT(t, f.addr, v3).Send(append(burst(name, count), packet.TypeDisconnect, 0)).Expect(newSession)
	f.connect(persistent(v3, name), oldSession)
	f.equal(len(f.consume("mqtt", 0, name)), count)
}
