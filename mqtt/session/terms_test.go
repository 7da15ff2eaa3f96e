package session

import (
	"fmt"
	"testing"

	"millrace/meta/config"
	"millrace/mqtt/packet"
)

func TestNegotiate(t *testing.T) {
	limits := &config.MQTT{PacketBytesMax: 255, ReceiveMax: 9, InflightMax: 20, AliasMax: 2, KeepAliveMax: 60, SessionExpiryMax: 100}
	f := func(p packet.Connect, want string) {
		t.Helper()
		var terms Terms
		id, connack, refusal := terms.Negotiate(&p, limits, func() string { return "new" })
		got := fmt.Sprintf("refused %#x", byte(refusal))
		if refusal == packet.Success {
			got = fmt.Sprintf("%s window=%d aliases=%d keepalive=%d expiry=%d",
				id, terms.Window, terms.AliasMax, terms.KeepAlive, terms.Expiry)
			for _, id := range []byte{packet.AssignedClientID, packet.ServerKeepAlive, packet.SessionExpiry} {
				if _, told := connack.Number(id); told && p.Version == packet.V5 {
					got += fmt.Sprintf(" told=%#x", id)
				}
			}
		}
		if got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	v5 := func(id byte, n uint32) packet.Connect {
		return packet.Connect{Version: packet.V5, ClientID: []byte("c"), KeepAlive: 60, Properties: packet.Properties{}.WithNumber(id, n)}
	}
	f(packet.Connect{Version: packet.V31, CleanStart: true}, "refused 0x85")
	f(packet.Connect{Version: packet.V311}, "refused 0x85")
	f(packet.Connect{Version: packet.V311, CleanStart: true, KeepAlive: 61}, "new window=20 aliases=0 keepalive=61 expiry=0")
	f(packet.Connect{Version: packet.V311, ClientID: []byte("c")}, "c window=20 aliases=0 keepalive=0 expiry=100")
	f(packet.Connect{Version: packet.V5}, "new window=20 aliases=0 keepalive=60 expiry=0 told=0x12 told=0x13")
	f(packet.Connect{Version: packet.V5, Properties: packet.Properties{}.WithValue(packet.AuthMethod, nil)}, "refused 0x8c")
	f(v5(packet.ReceiveMaximum, 21), "c window=21 aliases=0 keepalive=60 expiry=0")
	f(v5(packet.ReceiveMaximum, 5000), "c window=1024 aliases=0 keepalive=60 expiry=0")
	f(v5(packet.TopicAliasMaximum, 3), "c window=20 aliases=2 keepalive=60 expiry=0")
	f(v5(packet.SessionExpiry, 101), "c window=20 aliases=0 keepalive=60 expiry=100 told=0x11")
	f(v5(packet.MaximumPacketSize, 15), "refused 0x95")
}

func TestAliasesThatAreAppliedResolveToTheirNames(t *testing.T) {
	var sender, receiver Aliases
	sent := ""
	for _, name := range []string{"a", "b", "c", "a", "c", "b"} {
		p := packet.Publish{Name: []byte(name)}
		sender.Apply(&p, 2)
		sent += string(p.Name)
		if fault := receiver.Resolve(&p, 2); fault != packet.Success || string(p.Name) != name {
			t.Errorf("%s became %q, with fault %#x", name, p.Name, fault)
		}
	}
	if sent != "abcc" {
		t.Errorf("the names on the wire were %s", sent)
	}
}
