package mqtt

import (
	"io"
	"net"
	"testing"

	"github.com/gorilla/websocket"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

func TestProxiedClientsAreKnownByTheirAddress(t *testing.T) {
	f := secured(t, "millrace.mqtt.listeners=127.0.0.1:0,ws://127.0.0.1:0", "millrace.proxy.addresses=127.0.0.0/8")
	dialFrom := func(client, scheme string) net.Conn {
		c, err := bt.DialTCP(f.broker.MQTTAddr(t, scheme))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		io.WriteString(c, "PROXY TCP4 "+client+" 192.0.2.200 1000 1883\r\n")
		return c
	}
	stranger := bt.MQTTConnect(as("stranger", clean(packet.V5)))
	bt.NewMQTT(t, dialFrom("192.0.2.1", "mqtt"), packet.V5).Send(stranger).Next()
	f.logged("192.0.2.1")

	dialer := websocket.Dialer{
		Subprotocols: []string{"mqtt"},
		NetDial:      func(_, _ string) (net.Conn, error) { return dialFrom("192.0.2.3", "ws"), nil },
	}
	c, _, err := dialer.Dial("ws://"+f.broker.MQTTAddr(t, "ws"), nil)
	if err == nil {
		err = c.WriteMessage(websocket.BinaryMessage, stranger)
	}
	if err != nil {
		t.Fatal(err)
	}
	f.logged("192.0.2.3")
}
