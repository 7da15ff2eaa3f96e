package packet

// Connect is a CONNECT packet.
type Connect struct {
	Version    Version // 0 if the packet is not MQTT
	Bridge     bool    // The client is a broker, and wants NoLocal and RetainAsPublished, which MQTT 3 cannot request.
	CleanStart bool
	KeepAlive  uint16 // seconds
	Properties Properties
	ClientID   []byte
	Will       *Publish // nil if absent
	Username   []byte   // nil if absent
	Password   []byte   // nil if absent
}

// bridgeBit is a flag in the protocol level. It is an extension of MQTT 3 that mosquitto's bridges use by default.
const bridgeBit = 0x80

// Parse reads a CONNECT from its first byte and its body. If it fails, Version is the version in which to send the refusal.
func (c *Connect) Parse(first byte, body []byte) Reason {
	*c = Connect{}
	r := reader{rest: body}
	protocol, v := string(r.field()), Version(r.number(1))
	c.Bridge = v == V31|bridgeBit || v == V311|bridgeBit
	if c.Bridge {
		v &^= bridgeBit
	}
	if r.fault != Success || Type(v, first) != TypeConnect || protocol != "MQTT" && protocol != "MQIsdp" {
		return Malformed
	}
	c.Version = min(max(v, V31), V5)
	if c.Version != v || (v == V31) != (protocol == "MQIsdp") {
		return UnsupportedVersion
	}
	flags := byte(r.number(1))
	will, qos, retain, password, username := flags&4 != 0, flags>>3&3, flags&0x20 != 0, flags&0x40 != 0, flags&0x80 != 0
	r.require(v == V31 || flags&1 == 0 && (will || qos == 0 && !retain), Malformed)
	r.require((!will || qos < 3) && (v == V5 || username || !password), Malformed)
	c.CleanStart, c.KeepAlive = flags&2 != 0, uint16(r.number(2))
	c.Properties = r.properties(v, ofConnect)
	_, method := c.Properties.Number(AuthMethod)
	_, data := c.Properties.Number(AuthData)
	r.require(method || !data, ProtocolError)
	c.ClientID = r.text()
	if will {
		c.Will = &Publish{QoS: qos, Retain: retain, Properties: r.properties(v, ofMessage|1<<WillDelay), Name: r.text(), Payload: r.field()}
		r.require(IsName(c.Will.Name), InvalidName)
	}
	// In MQTT 3.1 the packet's length takes precedence over the flags, and a user name may contain any bytes.
	switch {
	case username && v > V31:
		c.Username = r.text()
	case username && len(r.rest) > 0:
		c.Username = r.field()
	}
	if password && (v > V31 || len(r.rest) > 0) {
		c.Password = r.field()
	}
	return r.end()
}

// AppendConnack appends a CONNACK. Before MQTT 5 it appends nothing for a reason that has no return code.
func AppendConnack(dst []byte, v Version, sessionPresent bool, reason Reason, properties Properties) []byte {
	var flags, code byte
	if sessionPresent && v > V31 {
		flags = 1
	}
	if v == V5 {
		return properties.appendTo(append(AppendHead(dst, TypeConnack, 2+properties.size()), flags, byte(reason)))
	}
	switch reason {
	case Success:
	case UnsupportedVersion:
		code = 1
	case InvalidClientID:
		code = 2
	case Unavailable, QuotaExceeded:
		code = 3
	case BadCredentials:
		code = 4
	case NotAuthorized:
		code = 5
	default:
		return dst
	}
	return append(dst, TypeConnack, 2, flags, code)
}

// ParseDisconnect reads the body of a DISCONNECT.
func ParseDisconnect(v Version, body []byte) (reason Reason, properties Properties, fault Reason) {
	r := reader{rest: body}
	reason, properties = r.outcome(v, ofDisconnect, "\x00\x04\x80\x81\x82\x83\x90\x93\x94\x95\x96\x97\x98\x99")
	return reason, properties, r.end()
}

// AppendDisconnect appends a server's DISCONNECT, which only MQTT 5 has.
func AppendDisconnect(dst []byte, v Version, reason Reason) []byte {
	if v < V5 {
		return dst
	}
	return append(dst, TypeDisconnect, 1, byte(reason))
}
