package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
)

// identity is a client across all nodes.
type identity struct{ user, id string }

func (c *Client) identity() identity { return identity{c.User, c.ID} }

func (who identity) compare(other identity) int {
	return cmp.Or(cmp.Compare(who.id, other.id), cmp.Compare(who.user, other.user))
}

func (who identity) String() string {
	client := `client "` + who.id + `"`
	if who.id == Others {
		client = "the unlisted clients"
	}
	if who.user == "" {
		return client
	}
	return fmt.Sprintf("%s of user %s", client, who.user)
}

// ranking holds a rate for each client.
type ranking map[identity]float64

// rank sums a count of the flows on some nodes by client.
func rank(nodes []*Node, count func(Flow) int64) ranking {
	r := ranking{}
	for _, n := range nodes {
		for _, c := range n.Clients {
			for _, f := range c.Flows {
				if counted := count(f); counted > 0 {
					r[c.identity()] += n.rate(counted)
				}
			}
		}
	}
	return r
}

func (f Flow) wireBytes() int64 { return f.ProducedBytes + f.FetchedBytes }

func (r ranking) sum() (sum float64) {
	for _, rate := range r {
		sum += rate
	}
	return sum
}

func (r ranking) first() (first identity) {
	most := -1.0
	for who, rate := range r {
		if rate > most || (rate == most && who.compare(first) < 0) {
			first, most = who, rate
		}
	}
	return first
}

// blame returns a sentence, after a space, that names the first client with its fraction. It is empty without clients.
func (r ranking) blame(of string) string {
	if len(r) == 0 {
		return ""
	}
	first := r.first()
	return fmt.Sprintf(" The largest part of %s, %s, is that of %s.", of, percent(ratio(r[first], r.sum())), first)
}

// flowSum is the sum of some flows, in rates.
type flowSum struct {
	nodes                      []int32
	clients                    ranking
	topics                     map[string]bool
	batches, records, produced float64
	decoded, decodedStored     float64
}

// flowsByTopic is sumFlows by topic. An application often has many client ids, none of which matters alone.
func (a *analysis) flowsByTopic(weight func(Flow) int64) map[string]*flowSum {
	return sumFlows(a.measured, weight, func(_ *Client, f Flow) string { return f.Topic })
}

// sumFlows sums the flows whose weight is positive by some key, and ranks their clients by that weight.
func sumFlows[K comparable](nodes []*Node, weight func(Flow) int64, key func(*Client, Flow) K) map[K]*flowSum {
	sums := map[K]*flowSum{}
	for _, n := range nodes {
		for i := range n.Clients {
			c := &n.Clients[i]
			for _, f := range c.Flows {
				if weight(f) <= 0 {
					continue
				}
				t := sums[key(c, f)]
				if t == nil {
					t = &flowSum{clients: ranking{}, topics: map[string]bool{}}
					sums[key(c, f)] = t
				}

				t.nodes = including(t.nodes, n.ID)
				t.clients[c.identity()] += n.rate(weight(f))
				t.topics[f.Topic] = true
				t.batches += n.rate(f.Batches)
				t.records += n.rate(f.Records)
				t.produced += n.rate(f.ProducedBytes)
				t.decoded += n.rate(f.DecodedBytes)
				t.decodedStored += n.rate(f.DecodedStoredBytes)
			}
		}
	}
	return sums
}

func including(ids []int32, id int32) []int32 {
	if slices.Contains(ids, id) {
		return ids
	}
	return append(ids, id)
}
