package node

import (
	"net"
	"slices"
	"strings"
	"sync"

	"millrace/perf"
)

// clientsMax bounds the client ids that are counted apart. Beyond it those without a connection make room; where there
// are none, the rest is counted as one.
const clientsMax = 1000

// clientNameMax bounds what is kept of a client id.
const clientNameMax = 256

// Client is what the connections with one client id have done since its first one.
type Client struct {
	ID            string // cut at 256 bytes; "(others)" sums the clients beyond clientsMax
	Address       string // of the newest connection, without port
	Connections   int
	Requests      int64
	ProducedBytes int64 // of batches accepted, as on the wire
	FetchedBytes  int64 // of batches sent
}

// ClientCounts is what event loops add to.
type ClientCounts struct {
	Requests, Produced, Fetched perf.Counter

	connections int    // guarded by Clients.mu, as is address
	address     string // host:port
	ID          string
}

// Clients knows the clients by id. Loops ask it when a connection sends another client id than before.
type Clients struct {
	mu     sync.Mutex
	byID   map[string]*ClientCounts
	others ClientCounts
}

// Join moves a connection from its previous counters, nil for a new connection, to those of a client id.
func (t *Clients) Join(from *ClientCounts, id []byte, address string) *ClientCounts {
	id = id[:min(len(id), clientNameMax)]
	t.mu.Lock()
	defer t.mu.Unlock()
	if from != nil {
		from.connections--
	}
	c := t.byID[string(id)]
	if c == nil {
		c = t.add(string(id))
	}
	c.connections++
	c.address = address
	return c
}

func (t *Clients) add(id string) *ClientCounts {
	if t.byID == nil {
		t.byID = make(map[string]*ClientCounts)
	}
	if len(t.byID) >= clientsMax {
		for old, c := range t.byID {
			if c.connections == 0 {
				delete(t.byID, old)
			}
		}
	}
	if len(t.byID) >= clientsMax {
		t.others.ID = "(others)"
		return &t.others
	}
	c := &ClientCounts{ID: id}
	t.byID[id] = c
	return c
}

// Leave takes a closed connection out.
func (t *Clients) Leave(c *ClientCounts) {
	t.mu.Lock()
	c.connections--
	t.mu.Unlock()
}

// Is tells whether a client id is that of c.
func (c *ClientCounts) Is(id []byte) bool {
	return c != nil && c.ID == string(id[:min(len(id), clientNameMax)])
}

// List returns what is counted, by id.
func (t *Clients) List() []Client {
	t.mu.Lock()
	defer t.mu.Unlock()
	var list []Client
	add := func(c *ClientCounts) {
		list = append(list, Client{ID: c.ID, Address: HostOf(c.address), Connections: c.connections,
			Requests: c.Requests.Load(), ProducedBytes: c.Produced.Load(), FetchedBytes: c.Fetched.Load()})
	}
	for _, c := range t.byID {
		add(c)
	}
	if t.others.ID != "" {
		add(&t.others)
	}
	slices.SortFunc(list, func(a, b Client) int { return strings.Compare(a.ID, b.ID) })
	return list
}

// HostOf returns an address without its port.
func HostOf(address string) string {
	if host, _, err := net.SplitHostPort(address); err == nil {
		return host
	}
	return address
}
