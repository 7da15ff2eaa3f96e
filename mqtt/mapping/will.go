package mapping

import "millrace/mqtt/packet"

// EncodeWill returns the stored form of a will: the first byte and the body of an MQTT 5 PUBLISH.
func EncodeWill(will *packet.Publish) []byte {
	p := *will
	p.ID, p.Properties = 1, nil
	var e packet.Property
	for list, before := will.Properties, will.Properties; list.Next(&e); before = list {
		if e.ID != packet.WillDelay {
			p.Properties = append(p.Properties, before[:len(before)-len(list)]...)
		}
	}
	b := p.Append(nil, packet.V5)
	head, _ := packet.Framing(b)
	return append(b[:1], b[head:]...)
}

// DecodeWill reverses EncodeWill. It returns nil if b is not a valid will.
func DecodeWill(b []byte) *packet.Publish {
	p := new(packet.Publish)
	if len(b) == 0 || p.Parse(packet.V5, b[0], b[1:]) != packet.Success || len(p.Name) == 0 {
		return nil
	}
	return p
}
