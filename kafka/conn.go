package kafka

import (
	"time"

	"millrace/kafka/delivery"
	"millrace/kafka/wire"
	"millrace/netio"
	"millrace/node"
	"millrace/node/auth"
	"millrace/node/quota"
	"millrace/perf"
)

// clientIDStart is where the bytes of the client id begin in a frame, in every version.
const clientIDStart = 10

// conn is what the handler keeps for a connection. It belongs to the connection's loop.
type conn struct {
	net             *netio.Conn
	loop            *loop
	opened          time.Time
	open            int         // exchanges that were started and are not finished
	alone           int         // exchanges that run on workers and that those behind them wait for
	queue           []*exchange // wait for their turn; netio bounds how many
	pumping         bool
	hurried         bool               // no more requests will be read: nothing waits
	draining        bool               // the broker stops
	halfClosed      bool               // the peer sends no more
	fetching        bool               // a worker makes a reply
	waits           bool               // the one that is open waits for its group
	stalled         []*fetchRequest    // wait until the peer has read more
	polls           *fetchRequest      // long polls of this connection, a list by fetchRequest.connNext
	session         *auth.Session      // nil on a broker without security, and before a login
	login           *login             // nil without SASL
	client          *node.ClientCounts // nil before the first request
	quota           *quota.Client      // nil while there are no quotas
	transactionalID string             // of the last Produce that had one
	first           firstBatches       // only in a cluster; a worker that appends for the connection borrows it

	share         *shareRequest       // the one that is open
	shareSessions []*delivery.Session // that were opened here, and end with the connection
	shareGroup    string              // of the last request whose right was checked
	shareGroups   []string            // to which it has carried heartbeats
}

// exchange is a netio exchange with its parsed header. Exchanges are pooled per loop.
type exchange struct {
	*netio.Exchange
	conn        *conn
	api         *api
	version     int16
	correlation int32
	clientID    []byte // in the frame
	body        []byte // in the frame
	retained    bool
	overdrawn   bool          // see overdraw
	started     time.Time     // when its turn came
	waitsSince  time.Time     // for records, or for its peer to read
	waited      time.Duration // so, before
	charged     int64         // what a worker request was estimated to take
}

// retain keeps the request's bytes until it is answered.
func (e *exchange) retain() {
	if e.retained {
		return
	}
	e.retained = true
	body, client := len(e.body), len(e.clientID)
	e.Retain()
	e.body = e.Frame[len(e.Frame)-body:]
	e.clientID = e.Frame[clientIDStart : clientIDStart+client]
}

// forget gives the request's bytes back before it is answered.
func (e *exchange) forget() {
	e.body, e.clientID = nil, nil
	e.retained = false
	e.Forget()
	e.endOverdraft()
}

// keepLast discards all of the frame but its last n bytes.
func (e *exchange) keepLast(n int) { e.Discard(len(e.Frame) - n) }

// flexible tells whether the request's version has compact types and tagged fields.
func (e *exchange) flexible() bool { return e.api.flexibleIn(e.version) }

// OnFrame is called by netio with each request. A request that is not Produce or Fetch waits until all
// before it on its connection are finished, and holds up those behind it.
func (s *Server) OnFrame(x *netio.Exchange) {
	c := x.Conn.State.(*conn)
	e := c.loop.newExchange(x, c)
	if c.login != nil && c.login.takesFrame(e) {
		return
	}
	r := wire.NewReader(x.Frame, false)
	var h wire.Header
	h.ParseStart(&r)
	a := s.apiOf(h.Key)
	if r.Bad() || a == nil || !a.admits(h.Version) {
		c.loop.refuse(e, &h, "unknown api or version")
		return
	}
	h.ParseRest(&r, a.flexibleIn(h.Version))
	if r.Bad() {
		c.loop.refuse(e, &h, "malformed request header")
		return
	}
	e.api, e.version, e.correlation, e.clientID, e.body = a, h.Version, h.Correlation, h.ClientID, r.Rest()
	c.count(h.ClientID)
	c.enqueue(e)
}

// count notes a request of a client id.
func (c *conn) count(clientID []byte) {
	if !c.client.Is(clientID) {
		c.client = c.loop.server.node.Clients.Join(c.client, clientID, c.net.RemoteAddress())
	}
	c.client.Requests.Add(1)
	if c.login == nil {
		c.quota = c.loop.server.node.Quotas.Client(c.quota, c.session.User(), clientID)
	}
}

// enqueue starts e or lets it wait for its turn.
func (c *conn) enqueue(e *exchange) {
	if len(c.queue) == 0 && c.free(e) {
		c.start(e)
		return
	}
	e.retain()
	c.queue = append(c.queue, e)
}

func (c *conn) free(e *exchange) bool {
	return c.alone == 0 && (e.api.class == onLoop || c.open == 0)
}

func (c *conn) start(e *exchange) {
	e.started = c.loop.server.o.Now()
	c.open++
	if c.login != nil && !c.login.passes(e) {
		c.login.answer(e)
		return
	}
	if e.api.class == onLoop {
		c.quota.During(func() { e.api.start(c.loop, e) })
		return
	}
	c.alone++
	e.retain()
	c.loop.admit(e)
}

// finished notes that e is answered and starts what waited for it.
func (c *conn) finished(e *exchange) {
	c.open--
	e.endOverdraft()
	if e.api != nil && e.api.class == onWorker {
		c.alone--
		c.waits = false
	}
	c.loop.freeExchange(e)
	c.pump()
}

// pump starts what waits for its turn and has it.
func (c *conn) pump() {
	if c.pumping {
		return
	}
	c.pumping = true
	for len(c.queue) > 0 && (c.net.Closed() || c.free(c.queue[0])) {
		next := c.queue[0]
		c.queue[0] = nil
		c.queue = c.queue[1:]
		if c.net.Closed() {
			next.Drop()
			c.loop.freeExchange(next)
			continue
		}
		c.start(next)
	}
	if len(c.queue) == 0 {
		c.queue = nil
	}
	c.pumping = false
}

// hurry ends the waits of the connection's long polls. They are answered in the order of their requests,
// whatever their order here.
func (c *conn) hurry() {
	c.hurried = true
	for c.polls != nil {
		c.loop.retryPoll(c.polls)
	}
	c.share.retry()
}

// giveUp closes the connection of a peer that sends no more and waits for its group: what it is told, it could not use.
func (c *conn) giveUp() {
	if c.halfClosed && c.waits {
		c.net.Close("a request waits for its group, and the peer sends no more")
	}
}

// closed gives up what waits for a connection that is gone.
func (c *conn) closed() {
	if c.login != nil {
		c.login.closed()
	}
	if c.client != nil {
		c.loop.server.node.Clients.Leave(c.client)
	}
	for _, e := range c.queue {
		e.Drop()
		c.loop.freeExchange(e)
	}
	c.queue = nil
	c.dropStalled()
	for c.polls != nil {
		c.loop.abandon(c.polls)
	}
	c.endShareSessions()
	c.disconnectShareMembers()
}

// reply finishes e with a whole frame; it takes b over.
func (l *loop) reply(e *exchange, b *perf.Buffer) {
	e.Reply(b)
	e.conn.finished(e)
}

// drop finishes e without an answer.
func (l *loop) drop(e *exchange) {
	e.Drop()
	e.conn.finished(e)
}

// closeConn finishes e by closing its connection.
func (l *loop) closeConn(e *exchange, reason string) {
	h := wire.Header{Version: e.version}
	if e.api != nil {
		h.Key = e.api.key
	}
	l.server.logRefused(e.conn.net, &h, reason)
	l.server.metrics.Refused.Add(1)
	e.Close(reason)
	e.conn.finished(e)
}

// refuse closes the connection of a request that was not started.
func (l *loop) refuse(e *exchange, h *wire.Header, reason string) {
	l.server.logRefused(e.conn.net, h, reason)
	l.server.metrics.Refused.Add(1)
	e.Close(reason)
	l.freeExchange(e)
}

func (l *loop) newExchange(x *netio.Exchange, c *conn) *exchange {
	if n := len(l.freeExchanges); n > 0 {
		e := l.freeExchanges[n-1]
		l.freeExchanges = l.freeExchanges[:n-1]
		e.Exchange, e.conn = x, c
		return e
	}
	return &exchange{Exchange: x, conn: c}
}

func (l *loop) freeExchange(e *exchange) {
	*e = exchange{}
	if len(l.freeExchanges) < freeListMax {
		l.freeExchanges = append(l.freeExchanges, e)
	}
}
