package mqtt

import (
	"testing"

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
