package node

import (
	"net"
	"slices"
	"strings"
	"sync"

	"millrace/perf"
)

// clientsMax limits the client ids that are counted individually. At the limit, ids without a connection are evicted; if there
// are none, further ids share one entry.
const clientsMax = 1000

// clientNameMax is the length in bytes at which a client id is truncated.
const clientNameMax = 256

// Client holds the traffic totals of all connections that have used one client id.
type Client struct {
	ID            string // Truncated to 256 bytes. "(others)" sums the clients beyond clientsMax.
	Address       string // The host of the newest connection.
	Connections   int
	Requests      int64
	ProducedBytes int64 // Size of the accepted batches, as on the wire.
	FetchedBytes  int64 // Size of the batches sent.
}

// ClientCounts holds the live counters of one client id, which event loops update.
type ClientCounts struct {
	Requests, Produced, Fetched perf.Counter

	connections int    // guarded by Clients.mu, as is address
	address     string // host:port
	ID          string
}

// Clients tracks traffic by client id. An event loop calls Join whenever a connection's client id changes.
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

// Leave stops counting a connection that has closed.
func (t *Clients) Leave(c *ClientCounts) {
	t.mu.Lock()
	c.connections--
	t.mu.Unlock()
}

// Is reports whether c counts the given client id.
func (c *ClientCounts) Is(id []byte) bool {
	return c != nil && c.ID == string(id[:min(len(id), clientNameMax)])
}

// List returns the totals of all clients, sorted by id.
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
