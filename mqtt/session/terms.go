package session

import (
	"math"
	"time"

	"millrace/meta/config"
	"millrace/mqtt/packet"
)

// windowMax limits the unacknowledged deliveries of a client, whatever its Receive Maximum is.
const windowMax = 1024

// shareWindowDefault limits the messages that a shared group leases to a client that states no Receive Maximum, so that a slow
// member does not hoard what others could take.
const shareWindowDefault = 128

// Terms are the parameters that CONNECT and CONNACK negotiate.
type Terms struct {
	PacketBytesMax uint32 // The largest packet that the client accepts, or 0 until that is known.
	Expiry         uint32 // In seconds. With 0, the session ends with the connection.
	WillDelay      uint32 // In seconds, like KeepAlive.
	Silence        uint32 // See Record.Silence.
	KeepAlive      uint16
	Window         uint16 // The limit on unacknowledged deliveries.
	AliasMax       uint16 // The limit on topic aliases in packets to the client.
	Version        packet.Version
	HasWill        bool
	Bridge         bool

	statedWindow bool
}

// Negotiate sets the terms from a valid CONNECT. It returns the client ID and the properties of CONNACK, or the reason to
// refuse the client. newID generates an ID for a client that sent none.
func (t *Terms) Negotiate(
	p *packet.Connect, limits *config.MQTT, newID func() string,
) (id string, connack packet.Properties, refusal packet.Reason) {
	id = string(p.ClientID)
	if _, extended := p.Properties.Number(packet.AuthMethod); extended {
		return id, nil, packet.BadAuthMethod
	}
	if id == "" && (p.Version == packet.V31 || p.Version == packet.V311 && !p.CleanStart) {
		return id, nil, packet.InvalidClientID
	}
	t.adopt(p, limits)
	if limits.AliasMax > 0 {
		connack = connack.WithNumber(packet.TopicAliasMaximum, uint32(limits.AliasMax))
	}
	if id == "" {
		id = newID()
		connack = connack.WithValue(packet.AssignedClientID, []byte(id))
	}
	if most := limits.KeepAliveMax; p.Version == packet.V5 && (p.KeepAlive > most || p.KeepAlive == 0 && most < math.MaxUint16) {
		t.KeepAlive, connack = most, connack.WithNumber(packet.ServerKeepAlive, uint32(most))
	}
	if most := limits.SessionExpiryMax; t.Expiry > most {
		t.Expiry, connack = most, connack.WithNumber(packet.SessionExpiry, most)
	}
	connack = connack.WithNumber(packet.MaximumPacketSize, uint32(limits.PacketBytesMax))
	connack = connack.WithNumber(packet.ReceiveMaximum, uint32(limits.ReceiveMax))
	if !t.Fits(packet.AppendConnack(nil, t.Version, false, packet.Success, connack)) {
		return id, nil, packet.TooLarge
	}
	return id, connack, packet.Success
}

// adopt sets the terms to the values that the client asks for.
func (t *Terms) adopt(p *packet.Connect, limits *config.MQTT) {
	number := func(id byte, otherwise uint32) uint32 {
		if n, ok := p.Properties.Number(id); ok {
			return n
		}
		return otherwise
	}
	*t = Terms{
		Version: p.Version, Bridge: p.Bridge, KeepAlive: p.KeepAlive, HasWill: p.Will != nil,
		Window:         uint16(min(number(packet.ReceiveMaximum, uint32(limits.InflightMax)), windowMax)),
		PacketBytesMax: min(number(packet.MaximumPacketSize, packet.BodyBytesMax), packet.BodyBytesMax),
		AliasMax:       min(uint16(number(packet.TopicAliasMaximum, 0)), limits.AliasMax),
		Expiry:         number(packet.SessionExpiry, 0),
	}
	_, t.statedWindow = p.Properties.Number(packet.ReceiveMaximum)
	if t.HasWill {
		t.WillDelay, _ = p.Will.Properties.Number(packet.WillDelay)
	}
	if p.Version < packet.V5 && !p.CleanStart {
		t.Expiry = NeverExpires
	}
}

// Disconnect applies the body of the client's DISCONNECT. It returns the reason code of a protocol violation, or Success.
func (t *Terms) Disconnect(body []byte, limits *config.MQTT) packet.Reason {
	reason, properties, fault := packet.ParseDisconnect(t.Version, body)
	if fault != packet.Success {
		return fault
	}
	if expiry, ok := properties.Number(packet.SessionExpiry); ok {
		expiry = min(expiry, limits.SessionExpiryMax)
		if t.Expiry == 0 && expiry > 0 {
			return packet.ProtocolError
		}
		t.Expiry = expiry
	}
	t.HasWill = t.HasWill && reason != packet.Success
	return packet.Success
}

// ShareWindow returns how many unacknowledged messages the client may have of one shared subscription.
func (t *Terms) ShareWindow() int {
	if t.statedWindow {
		return int(t.Window)
	}
	return min(int(t.Window), shareWindowDefault)
}

// Persistent reports whether the session outlasts the connection.
func (t *Terms) Persistent() bool { return t.Expiry > 0 }

// Fits reports whether a packet is within the client's Maximum Packet Size.
func (t *Terms) Fits(b []byte) bool { return t.PacketBytesMax == 0 || len(b) <= int(t.PacketBytesMax) }

// Claim returns the fields that the Registry needs in every request from the connection with the given token.
func (t *Terms) Claim(token uint64) Record {
	return Record{Token: token, Expiry: t.Expiry, WillDelay: t.WillDelay, KeepAlive: t.KeepAlive, Silence: t.Silence}
}

// Vanished records that the connection has ended without word from its client, which may be gone since its last packet.
func (t *Terms) Vanished(silent time.Duration) {
	if silent >= time.Second {
		t.Silence = uint32(silent/time.Second) + 2 // The coordinator hears of it a little later.
	}
}
