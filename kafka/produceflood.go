package kafka

import (
	"millrace/meta/config"
	"millrace/node"
)

// noteCrowding counts the producer states that a finished request has asked for while the broker has very many.
func (l *loop) noteCrowding(p *produceRequest) {
	c := p.e.conn
	client := node.FloodClient{ID: c.client.ID(), User: c.session.User(), Host: node.HostOf(c.net.RemoteAddress())}
	report, due := l.server.flood.Note(client, p.crowding, p.crowdedOut, "producer", config.BudgetProducers)
	if due {
		l.server.o.Logger.Warn("very many idempotent producers: idle ones are evicted, and new ones refused if none is idle", report)
	}
}
