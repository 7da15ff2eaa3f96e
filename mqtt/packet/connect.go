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
	Broken     string   // The rule for which Parse has failed, for the log. It quotes nothing of the packet.
}

// bridgeBit is a flag in the protocol level. It is an extension of MQTT 3 that mosquitto's bridges use by default.
const bridgeBit = 0x80

// Parse reads a CONNECT from its first byte and its body. If it fails, Version is the version in which to send the refusal.
func (c *Connect) Parse(first byte, body []byte) Reason {
	*c = Connect{}
	r := reader{rest: body}
	blame := func(rule string) { // It follows each step, and names the rule if that step was the first to fail.
		if r.fault != Success && c.Broken == "" {
			c.Broken = rule
		}
	}
	check := func(ok bool, otherwise Reason, rule string) {
		r.require(ok, otherwise)
		blame(rule)
	}
	const text = " must be complete, and UTF-8 without control characters"
	const properties = " must be complete, allowed there, given once and have valid values"

	protocol, v := string(r.field()), Version(r.number(1))
	c.Bridge = v == V31|bridgeBit || v == V311|bridgeBit
	if c.Bridge {
		v &^= bridgeBit
	}
	check(protocol == "MQTT" || protocol == "MQIsdp", Malformed, "it must begin with the protocol name MQTT or MQIsdp and a level")
	check(Type(v, first) == TypeConnect, Malformed, "the flags in its first byte must be 0")
	if r.fault != Success {
		return r.fault
	}
	c.Version = min(max(v, V31), V5)
	check(c.Version == v && (v == V31) == (protocol == "MQIsdp"), UnsupportedVersion,
		"the protocol level must be 4 or 5 with the name MQTT, or 3 with MQIsdp")

	flags := byte(r.number(1))
	will, qos, retain, password, username := flags&4 != 0, flags>>3&3, flags&0x20 != 0, flags&0x40 != 0, flags&0x80 != 0
	c.CleanStart, c.KeepAlive = flags&2 != 0, uint16(r.number(2))
	blame("it must have flags and a keep-alive interval")
	check(v == V31 || flags&1 == 0, Malformed, "the reserved flag must be 0")
	check(v == V31 || will || (qos == 0 && !retain), Malformed, "without a will, the will's QoS and retain flag must be 0")
	check(!will || qos < 3, Malformed, "the will's QoS must be 0, 1 or 2")
	check(v == V5 || username || !password, Malformed, "before MQTT 5, a password needs a user name")

	c.Properties = r.properties(v, ofConnect)
	blame("its properties" + properties)
	_, method := c.Properties.Number(AuthMethod)
	_, data := c.Properties.Number(AuthData)
	check(method || !data, ProtocolError, "Authentication Data needs an Authentication Method")
	c.ClientID = r.text()
	blame("the client id" + text)

	if will {
		c.Will = &Publish{QoS: qos, Retain: retain, Properties: r.properties(v, ofMessage|1<<WillDelay)}
		blame("the will's properties" + properties)
		c.Will.Name = r.text()
		blame("the will's topic" + text)
		c.Will.Payload = r.field()
		blame("the will's payload must be complete")
		check(IsName(c.Will.Name), InvalidName, "the will's topic must not be empty or contain + or #")
	}

	// In MQTT 3.1 the packet's length takes precedence over the flags, and a user name may contain any bytes.
	switch {
	case username && v > V31:
		c.Username = r.text()
	case username && len(r.rest) > 0:
		c.Username = r.field()
	}
	blame("the user name" + text)
	if password && (v > V31 || len(r.rest) > 0) {
		c.Password = r.field()
	}
	blame("the password must be complete")
	check(len(r.rest) == 0, Malformed, "no bytes may follow the fields that its flags announce")
	return r.fault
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
