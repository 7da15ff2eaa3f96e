package client

import (
	"millrace/mqtt/topics"
	"millrace/node"
)

// talliesMax bounds the users whose counts a loop keeps at hand.
const talliesMax = 4096

// tallies holds a loop's node.Tally for each user.
type tallies struct {
	byUser map[string]*node.Tally
	user   string
	last   *node.Tally
}

// flow returns the counts of the client's user in a feed's topic.
func (c *Conn) flow(f *topics.Feed) *node.Flow { return c.tally().Flow(f.ID.Topic) }

// tally returns the counts of the client's user.
func (c *Conn) tally() *node.Tally {
	t, user := &c.hub.tallies, c.user.User()
	if t.last == nil || t.user != user {
		if t.user, t.last = user, t.byUser[user]; t.last == nil {
			t.join(&c.hub.loop.Node.Clients)
		}
	}
	return t.last
}

func (t *tallies) join(clients *node.Clients) {
	if t.byUser == nil || len(t.byUser) == talliesMax {
		for _, old := range t.byUser {
			old.Leave()
		}
		t.byUser = map[string]*node.Tally{}
	}
	t.last = new(node.Tally)
	t.byUser[t.user] = t.last
	clients.Join(t.last, t.user, []byte(node.MQTTClients), "")
}
