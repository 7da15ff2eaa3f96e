package kafka

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/errcode"
)

// SaslHandshake (17), versions 0 to 1 (KIP-43). After a v0 handshake, SASL messages are sent as bare frames; after v1 they are
// SaslAuthenticate requests (KIP-152). On a session with a lifetime, it starts a re-authentication with the same mechanism
// (KIP-368).

func (g *login) handshake(e *exchange) {
	c, req := g.conn, kmsg.SASLHandshakeRequest{Version: e.version}
	g.state = loginFailed
	if req.ReadFrom(e.body) != nil {
		c.loop.closeConn(e, "malformed SaslHandshake request")
		return
	}
	resp := &kmsg.SASLHandshakeResponse{Version: e.version, ErrorCode: errcode.UnsupportedSASLMechanism, SupportedMechanisms: g.mechanisms}
	if c.session != nil {
		resp.SupportedMechanisms = []string{g.mechanism}
	}
	if slices.Contains(resp.SupportedMechanisms, req.Mechanism) {
		resp.ErrorCode, g.state, g.mechanism, g.bare = errcode.None, awaitsMessage, req.Mechanism, e.version == 0
		g.conversation = c.loop.server.node.Access.Converse(g.from, g.mechanism, c.session)
	}
	g.reply(e, resp)
}
