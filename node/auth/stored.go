package auth

import (
	"encoding/binary"
	"net/netip"

	"millrace/internal/fields"
)

// Append encodes a user's session, for acting on its behalf later or on another node. It holds no credentials.
func (s *Session) Append(dst []byte) []byte {
	for _, text := range []string{s.user, s.event.Listener, s.event.Address} {
		dst = fields.AppendText(dst, text)
	}
	return binary.AppendUvarint(dst, s.created)
}

// ParseSession decodes the output of Session.Append. The bytes are trusted, so they must come from a broker.
func (s *Service) ParseSession(r *fields.Reader) *Session {
	user, listener := r.Text(), r.Text()
	host, _ := netip.ParseAddr(r.Text()) // empty if there was none
	session := s.Assume(user, Origin{listener, host})
	session.created = r.Uvarint()
	return session
}
