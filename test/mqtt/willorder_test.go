package mqtt

import (
	"net"
	"testing"
	"time"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

// goOnline connects a client whose retained will says that it is offline, and has it publish that it is online.
func (f *fixture) goOnline(name string, keepAlive uint16) *bt.MQTT {
	p := packet.Connect{Version: v3, CleanStart: true, KeepAlive: keepAlive, Will: new(retained(name, "offline"))}
	return f.connect(p, newSession).Publish(retained(name, "online"))
}

func TestQ60PromptWillReplacesAnyRetainedMessage(t *testing.T) {
	f := shared(t)
	first := f.goOnline("q60", 60)
	s := f.goOnline("q60", 60).Subscribe("q60", 0)
	s.Expect("q60 online q0 retain")
	first.Close()
	s.Expect("q60 offline q0")
}
func TestQ60WillAtTheResetOfASilentConnectionSparesANewerRetainedMessage(t *testing.T) {
	bt.Long(t)
	f := shared(t)
	back, away := f.goOnline("q60-back", 600), f.goOnline("q60-away", 600)
	time.Sleep(1100 * time.Millisecond) // The hosts reboot.
	s := f.goOnline("q60-back", 600).Subscribe("q60-back", 0)
	s.Expect("q60-back online q0 retain")
	s.Subscribe("q60-away", 0).Expect("q60-away online q0 retain")
	for _, c := range []*bt.MQTT{back, away} {
		if err := c.Conn.(*net.TCPConn).SetLinger(0); err != nil {
			t.Fatal(err)
		}
		c.Close()
	}
	s.Expect("q60-away offline q0")
	time.Sleep(500 * time.Millisecond) // Nothing tells that the other will was dropped.
	s.Ping()
}
