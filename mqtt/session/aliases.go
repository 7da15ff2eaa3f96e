package session

import (
	"bytes"

	"millrace/mqtt/packet"
)

// aliasedBytesMax is the length of the longest topic name for which the server assigns an alias.
const aliasedBytesMax = 1 << 10

// Aliases are the topic aliases of a connection, in both directions. The zero value has none.
type Aliases struct {
	in  map[uint16][]byte
	out map[string]uint16
}

// Resolve records the alias in a client's PUBLISH, or fills in the name that the alias stands for. That name is valid until the
// next call. most is the Topic Alias Maximum that the server announced.
func (a *Aliases) Resolve(p *packet.Publish, most uint16) (fault packet.Reason) {
	n, ok := p.Properties.Number(packet.TopicAlias)
	switch alias := uint16(n); {
	case !ok:
	case alias == 0 || alias > most:
		return packet.InvalidAlias
	case len(p.Name) == 0:
		p.Name = a.in[alias]
	case a.in == nil:
		a.in = map[uint16][]byte{alias: bytes.Clone(p.Name)}
	default:
		a.in[alias] = append(a.in[alias][:0], p.Name...)
	}
	if len(p.Name) == 0 {
		return packet.ProtocolError
	}
	return packet.Success
}

// Apply assigns aliases to the first most names that the client receives, and from then on sends the alias instead of the name.
func (a *Aliases) Apply(p *packet.Publish, most uint16) {
	alias, known := a.out[string(p.Name)]
	switch {
	case known:
		p.Name = nil
	case len(a.out) >= int(most) || len(p.Name) > aliasedBytesMax:
		return
	default:
		if a.out == nil {
			a.out = map[string]uint16{}
		}
		alias = uint16(len(a.out) + 1)
		a.out[string(p.Name)] = alias
	}
	p.Properties = p.Properties.WithNumber(packet.TopicAlias, uint32(alias))
}
