package admin

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"millrace/access/acl"
	"millrace/engine/model"
	"millrace/internal/escape"
	"millrace/node"
)

const (
	queryTraffic = "admin.traffic"
	// reportedFlowsMax limits the rows that one node reports. Its quietest are summed.
	reportedFlowsMax = 2000
)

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
		plus(o.ProducedRate, r.ProducedRate), plus(o.StoredRate, r.StoredRate), plus(o.FetchedRate, r.FetchedRate)}
}

func busierFirst(a, b *TrafficRow) int {
	return cmp.Or(byRate(sum(a.StoredRate, a.FetchedRate), sum(b.StoredRate, b.FetchedRate)),
		cmp.Compare(b.Stored+b.Fetched, a.Stored+a.Fetched), strings.Compare(a.name(), b.name()))
}

func (r *TrafficRow) name() string { return r.User + " " + r.Client + " " + r.Topic }

func (v *view) ownTraffic(struct{}) []TrafficRow {
	rows := v.flowBoard.look(func(before []TrafficRow, since float64) []TrafficRow {
		old, now, image := trafficSums{}, trafficSums{}, v.Image()
		for _, row := range before {
			old[row.TrafficKey] = row
		}
		v.Clients.EachFlow(func(user, client string, topic model.TopicID, f *node.Flow) {
			key, row := TrafficKey{escape.ID(user), escape.ID(client), node.Others}, TrafficRow{
				Produced: f.Produced.Load(), Stored: f.Stored.Load(), Fetched: f.Fetched.Load()}
			if t := image.TopicByID(topic); t != nil {
				key.Topic = t.Name
			}
			if row.Produced+row.Fetched > 0 {
				now.add(key, &row)
			}
		})
		rows := slices.Collect(maps.Values(now))
		for i := 0; since > 0 && i < len(rows); i++ {
			r, o := &rows[i], old[rows[i].TrafficKey]
			r.ProducedRate, r.StoredRate = rate(r.Produced, o.Produced, since), rate(r.Stored, o.Stored, since)
			r.FetchedRate = rate(r.Fetched, o.Fetched, since)
		}
		slices.SortFunc(rows, func(a, b TrafficRow) int { return busierFirst(&a, &b) })
		return rows
	})
	if len(rows) <= reportedFlowsMax {
		return rows
	}
	rest, others := trafficSums{}, TrafficKey{node.Others, node.Others, node.Others}
	for i := reportedFlowsMax; i < len(rows); i++ {
		rest.add(others, &rows[i])
	}
	return append(rows[:reportedFlowsMax:reportedFlowsMax], rest[others])
}

// traffic answers who writes and reads how much, in the whole cluster.
func (v *view) traffic(p *parameters) (any, error) {
	by, order := p.choice("by", "all", "user", "client", "topic"), p.choice("sort", "rate", "stored", "fetched", "name")
	nodes := v.trafficBoard.look(func([]nodeTraffic, float64) (nodes []nodeTraffic) {
		for id, rows := range survey(v, queryTraffic, v.ownTraffic, struct{}{}) {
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
