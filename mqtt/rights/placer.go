package rights

import (
	"bytes"

	"millrace/access/acl"
	"millrace/engine/model"
	"millrace/internal/fields"
	"millrace/mqtt/mapping"
	"millrace/mqtt/packet"
	"millrace/mqtt/topics"
	"millrace/node"
	"millrace/node/auth"
)

// signedWill is the first byte of a stored will that names its author. No PUBLISH begins with this byte.
const signedWill = 0

// Placer authorizes messages and wills, and places them with topics.Catalog.Place. It belongs to the catalog's loop.
type Placer struct {
	Node    *node.Node
	Catalog *topics.Catalog

	// Scratch space.
	message topics.Message
	record  model.Record
	key     [256]byte
}

// Place is topics.Catalog.Place for a user with the given rights. The ACLs are checked first, so that no other reason
// for a refusal reveals anything about a forbidden topic.
func (pl *Placer) Place(r *Rights, p *packet.Publish, spread uint64, record *model.Record) (*topics.Feed, packet.Reason) {
	if r == nil {
		return pl.Catalog.Place(p, spread, record)
	}
	topic := r.topic
	rest, viaKafka := bytes.CutPrefix(p.Name, []byte(mapping.KafkaPrefix))
	if !viaKafka {
		topic = pl.Catalog.TopicOf(p.Name)
	} else if named, _, _ := bytes.Cut(rest, []byte("/")); string(named) != topic { // Reusing r.topic saves an allocation.
		topic = string(named)
	}
	if !r.AllowsName(acl.Write, topic, p.Name) {
		return nil, r.refuse(acl.Write, string(p.Name))
	}
	f, reason := pl.Catalog.Place(p, spread, record)
	if f != nil && viaKafka { // Check the final name too, because the key may have come from a property.
		pl.record.Key = nil
		if record.Key != nil { // Without this copy, every PUBLISH would escape to the heap.
			pl.record.Key = append(pl.key[:0], record.Key...)
		}
		m := &pl.message
		m.Load(f, &pl.record)
		m.NameViaKafka()
		if !r.Allows(acl.Write, m) {
			return nil, r.refuse(acl.Write, string(m.Name))
		}
	}
	return f, reason
}

// SignWill adds its author's login to an encoded will, because any node may have to authorize the will long after the
// connection has ended. author is nil without security.
func SignWill(will []byte, author *auth.Session) []byte {
	if author == nil {
		return will
	}
	return append(author.Append([]byte{signedWill}), will...)
}

// PlaceWill is Place for a stored will, with the permissions that its author has now. It also sets the protocol data.
func (pl *Placer) PlaceWill(encoded []byte, spread uint64, record *model.Record) (*topics.Feed, packet.Reason) {
	var author *auth.Session
	if encoded[0] == signedWill {
		r := fields.New(encoded[1:])
		author = pl.Node.Access.ParseSession(&r)
		encoded = r.Rest()
	} else if pl.Node.Config.Access.Enabled {
		author = pl.Node.Access.Assume(auth.Anonymous, auth.Origin{})
	}
	will := mapping.DecodeWill(encoded)
	switch {
	case will == nil:
		return nil, packet.Malformed
	case author.Revoked():
		return nil, packet.NotAuthorized
	}
	f, reason := pl.Place(Of(author), will, spread, record)
	record.ProtocolData = (&mapping.Origin{QoS: will.QoS}).Append(nil)
	return f, reason
}
