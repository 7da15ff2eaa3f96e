package mqtt

import (
	"millrace/engine/model"
	"millrace/mqtt/packet"
	"millrace/node/auth"
	"millrace/perf/fields"
)

// signedWill begins a stored will that names its author. No PUBLISH begins with it.
const signedWill = 0

// signWill adds the login to an encoded will, which any node may have to authorize long after the connection has ended.
func signWill(will []byte, author *auth.Session) []byte {
	if author == nil {
		return will
	}
	return append(author.Append([]byte{signedWill}), will...)
}

// placeWill is placeAs for a stored will, with the rights that its author has now. It sets the protocol data too.
func (l *loop) placeWill(stored []byte, spread uint64, record *model.Record) (*feed, packet.Reason) {
	var author *auth.Session
	if stored[0] == signedWill {
		r := fields.New(stored[1:])
		author = l.node.Access.ParseSession(&r)
		stored = r.Rest()
	} else if l.node.Config.Access.Enabled {
		author = l.node.Access.Assume(auth.Anonymous, auth.Origin{})
	}
	will := decodeWill(stored)
	switch {
	case will == nil:
		return nil, packet.Malformed
	case author.Revoked():
		return nil, packet.NotAuthorized
	}
	f, reason := l.placeAs(rightsOf(author), will, spread, record)
	record.ProtocolData = (&origin{qos: will.QoS}).append(nil)
	return f, reason
}
