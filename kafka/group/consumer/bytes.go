package consumer

import "millrace/kafka/group/reconcile"

// The memory of the parts of a State, in bytes, without their texts and partitions.
const (
	stateBytes  = 1000
	memberBytes = 330 // With its entries in the maps of State.
	ownerBytes  = 40  // An entry in State.owners.
	ownersBytes = 250 // A topic in State.owners.
	nameBytes   = 40  // An entry in State.names.
	textBytes   = 16  // A string in a list.
	idBytes     = 16
)

// Bytes estimates the memory of the state.
func (s *State) Bytes() int {
	return stateBytes + s.bytes + nameBytes*len(s.names) + ownersBytes*len(s.owners)
}

// bytesOf estimates the memory of the part of the state that c changes.
func (s *State) bytesOf(c Change) int {
	switch c := c.(type) {
	case PutMember:
		return s.memberBytes(c.MemberID)
	case DeleteMember:
		return s.memberBytes(c.MemberID)
	case TargetAssignment:
		return s.memberBytes(c.MemberID)
	case CurrentAssignment:
		return s.memberBytes(c.MemberID)
	case PutRegex:
		return s.regexBytes(c.Regex)
	case DeleteRegex:
		return s.regexBytes(c.Regex)
	}
	return 0
}

func (s *State) memberBytes(id string) int {
	m := s.members[id]
	if m == nil {
		return 0
	}
	n := memberBytes + reconcile.TextBytes(id, id, m.InstanceID, m.RackID, m.ClientID, m.ClientHost, m.Regex, m.Assignor) +
		textBytes*len(m.Topics) + reconcile.TextBytes(m.Topics...) + reconcile.ListsBytes(s.target[id], idBytes) +
		m.Assigned.Bytes(idBytes) + m.Pending.Bytes(idBytes) + ownerBytes*(m.Assigned.Count()+m.Pending.Count())
	if m.Classic != nil {
		for _, p := range m.Classic.Protocols {
			n += 4*textBytes + len(p.Name) + len(p.Metadata)
		}
	}
	return n
}

func (s *State) regexBytes(regex string) int {
	topics, ok := s.regexes[regex]
	if !ok {
		return 0
	}
	return nameBytes + len(regex) + textBytes*len(topics) + reconcile.TextBytes(topics...)
}
