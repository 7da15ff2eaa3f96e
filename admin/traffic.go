package admin

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"millrace/access/acl"
	"millrace/engine/model"
	"millrace/internal/escape"
	"millrace/meta/cluster"
	"millrace/node"
)

const (
	queryTraffic = "admin.traffic"
	// trafficTimeout leaves a node the time to report all the flows that node.Clients can hold. None may be left out, since rows that
	// are small on each node can add up to the largest.
	trafficTimeout = 1500 * time.Millisecond
)

// trafficDivisions are the values of the parameter by.
var trafficDivisions = [...]string{"all", "user", "client", "topic"}

// trafficQuery asks a node for its rows.
type trafficQuery struct{ By string }

// TrafficKey says whose bytes a row counts. A part by which the rows are not divided is empty.
type TrafficKey struct {
	User   string `json:"user"`
	Client string `json:"client"`
	Topic  string `json:"topic"`
}

// TrafficRow is a row of /api/traffic. Totals reach back to each node's start at most. Rates are nil until they are known.
type TrafficRow struct {
	TrafficKey
	Produced     int64    `json:"produced_bytes"`
	Stored       int64    `json:"stored_bytes"` // What was produced, as it takes space in one replica.
	Fetched      int64    `json:"fetched_bytes"`
	ProducedRate *float64 `json:"produced_bytes_per_second"`
	StoredRate   *float64 `json:"stored_bytes_per_second"`
	FetchedRate  *float64 `json:"fetched_bytes_per_second"`
	Throttled    bool     `json:"throttled,omitempty"`   // A quota holds back one of the row's clients.
	Preliminary  bool     `json:"preliminary,omitempty"` // As in ClientRow.
}

// Traffic is the response of /api/traffic.
type Traffic struct {
	List[TrafficRow]
	NodesMissing []int32 `json:"nodes_missing"`
}

type nodeTraffic struct {
	nodeID int32
	rows   []TrafficRow
}

// trafficSums adds rows up by key.
type trafficSums map[TrafficKey]TrafficRow

func (s trafficSums) add(key TrafficKey, r *TrafficRow) {
	plus := func(a, b *float64) *float64 {
		if a == nil || b == nil {
			return cmp.Or(a, b)
		}
		return sum(a, b)
	}
	o := s[key]
	s[key] = TrafficRow{key, o.Produced + r.Produced, o.Stored + r.Stored, o.Fetched + r.Fetched,
		plus(o.ProducedRate, r.ProducedRate), plus(o.StoredRate, r.StoredRate), plus(o.FetchedRate, r.FetchedRate),
		o.Throttled || r.Throttled, o.Preliminary || r.Preliminary}
}

func busierFirst(a, b *TrafficRow) int {
	return cmp.Or(byRate(sum(a.StoredRate, a.FetchedRate), sum(b.StoredRate, b.FetchedRate)),
		cmp.Compare(b.Stored+b.Fetched, a.Stored+a.Fetched), strings.Compare(a.name(), b.name()))
}

func (r *TrafficRow) name() string { return r.User + " " + r.Client + " " + r.Topic }

func (v *view) ownTraffic(q trafficQuery) []TrafficRow {
	image := v.Image()
	sums := trafficSums{}
	for _, c := range v.clientTraffic() {
		key := TrafficKey{User: escape.ID(c.User), Client: escape.ID(c.ID)}
		for _, f := range c.Flows {
			if f.Total.Produced+f.Total.Fetched == 0 {
				continue
			}
			key.Topic = flowTopic(image, f.Topic)
			sums.add(key.only(q.By), &TrafficRow{
				Produced: f.Total.Produced, ProducedRate: c.rate(f.Recent.Produced),
				Stored: f.Total.Stored, StoredRate: c.rate(f.Recent.Stored),
				Fetched: f.Total.Fetched, FetchedRate: c.rate(f.Recent.Fetched),
				Throttled: c.throttled, Preliminary: c.preliminary,
			})
		}
	}
	return slices.Collect(maps.Values(sums))
}

// flowTopic returns the name under which a flow's topic is shown.
func flowTopic(image *cluster.Image, id model.TopicID) string {
	if t := image.TopicByID(id); t != nil {
		return t.Name
	}
	return node.Others
}

// traffic answers who writes and reads how much, in the whole cluster.
func (v *view) traffic(p *parameters) (any, error) {
	by, order := p.choice("by", trafficDivisions[:]...), p.choice("sort", "rate", "stored", "fetched", "name")
	nodes := v.trafficBoards[slices.Index(trafficDivisions[:], by)].look(func([]nodeTraffic, float64) (nodes []nodeTraffic) {
		for id, rows := range surveyWithin(trafficTimeout, v, queryTraffic, v.ownTraffic, trafficQuery{by}) {
			nodes = append(nodes, nodeTraffic{id, rows})
		}
		return nodes
	})
	sums := trafficSums{}
	for _, n := range nodes {
		for i := range n.rows {
			key := n.rows[i].TrafficKey
			if !p.sees(acl.Topic, key.Topic) {
				key.Topic = node.Others
			}
			sums.add(key.only(by), &n.rows[i])
		}
	}
	missing := v.missing(func(id int32) bool {
		return slices.ContainsFunc(nodes, func(n nodeTraffic) bool { return n.nodeID == id })
	})
	return Traffic{listed(p, slices.Collect(maps.Values(sums)), (*TrafficRow).name, func(a, b *TrafficRow) int {
		switch order {
		case "stored":
			return cmp.Or(byRate(a.StoredRate, b.StoredRate), cmp.Compare(b.Stored, a.Stored), busierFirst(a, b))
		case "fetched":
			return cmp.Or(byRate(a.FetchedRate, b.FetchedRate), cmp.Compare(b.Fetched, a.Fetched), busierFirst(a, b))
		case "name":
			return strings.Compare(a.name(), b.name())
		}
		return busierFirst(a, b)
	}), missing}, nil
}

func (k TrafficKey) only(part string) TrafficKey {
	switch part {
	case "user":
		return TrafficKey{User: k.User}
	case "client":
		return TrafficKey{User: k.User, Client: k.Client}
	case "topic":
		return TrafficKey{Topic: k.Topic}
	}
	return k
}

// missing returns the brokers that have not answered a survey.
func (v *view) missing(answered func(nodeID int32) bool) []int32 {
	ids := []int32{}
	for _, b := range v.Image().Brokers() {
		if !answered(b.NodeID) {
			ids = append(ids, b.NodeID)
		}
	}
	return ids
}
