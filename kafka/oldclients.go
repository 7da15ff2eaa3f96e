package kafka

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/legacy"
	"millrace/kafka/wire"
	"millrace/meta/config"
	"millrace/node"
)

// oldest returns the oldest version of an API that is served now.
func (s *Server) oldest(a *api) int16 {
	if s.refusesOld.Load() {
		return a.min
	}
	return legacy.Oldest(a.key, a.min)
}

// admitsOld decides on a request whose API or version Kafka 4 does not have, and notes its client for the operator. It returns the
// row that serves the request, or nil if the connection was closed. r stands behind the start of the header.
func (c *conn) admitsOld(e *exchange, h wire.Header, r wire.Reader) *api {
	s := c.loop.server
	if h.ParseRest(&r, false); r.Bad() {
		c.loop.refuse(e, &h, "malformed request header")
		return nil
	}
	a := s.apiOf(h.Key)
	use := node.VersionUse{API: apiName(h.Key), Version: h.Version, Refused: a == nil || h.Version < s.oldest(a) || h.Version > a.max}
	c.join(h.ClientID)
	if use.Refused {
		reason := s.whyRefused(a, &h)
		s.metrics.Refused.Add(1)
		s.metrics.Unsupported.Add(1)
		if c.client.NoteVersion(use, s.o.Now(), time.Minute, &s.unsupportedRequests) {
			s.o.Logger.Warn("unsupported request, closing connection", append(c.describe(use), "reason", reason)...)
		}
		e.Close(reason)
		c.loop.freeExchange(e)
		return nil
	}
	if c.identified() { // Before a login, no version is served.
		s.metrics.OldRequests.Add(1)
		if c.client.NoteVersion(use, s.o.Now(), 24*time.Hour, &s.oldRequests) {
			s.o.Logger.Info("a client uses a version that Kafka 4 has removed", c.describe(use)...)
		}
	}
	if a.class == onLoop {
		return a.old
	}
	return a
}

func (c *conn) describe(use node.VersionUse) []any {
	return []any{"client_id", c.client.ID(), "user", c.session.User(), "remote", c.net.RemoteAddress(), "listener", c.net.Listener(),
		"api", use.API, "api_version", int(use.Version)}
}

func (s *Server) whyRefused(a *api, h *wire.Header) string {
	switch {
	case a == nil:
		return "this broker does not have the API; docs/reference/protocol.md lists those that it has"
	case h.Version > a.max:
		return fmt.Sprintf("the newest version is %d: the client must ask for ApiVersions, or be set to an older Kafka", a.max)
	case h.Version >= legacy.Oldest(a.key, a.min):
		return fmt.Sprintf("%s=false refuses versions below %d: upgrade the client", config.ServeOldClients, a.min)
	case h.Version == 0 && (a.key == int16(kmsg.OffsetCommit) || a.key == keyOffsetFetch):
		return "version 0 keeps offsets in ZooKeeper: let the client store its offsets in Kafka"
	}
	return fmt.Sprintf("the oldest version is %d", s.oldest(a))
}

func apiName(key int16) string {
	if name := kmsg.NameForKey(key); name != "Unknown" {
		return name
	}
	return fmt.Sprint("API ", key)
}
