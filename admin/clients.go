package admin

import (
	"maps"
	"slices"
	"strings"
	"time"

	"millrace/internal/escape"
	"millrace/node"
)

// clientTraffic is a reading of this node's clients.
type clientTraffic struct {
	clients []node.ClientReading
	seconds float64 // Since the reading before, or 0 if there is none to compare with.
}

func (v *view) clientTraffic() clientTraffic {
	return v.clientBoard.look(func(before []clientTraffic, since float64) []clientTraffic {
		if len(before) == 0 {
			return []clientTraffic{{clients: v.Clients.Read(nil)}}
		}
		return []clientTraffic{{v.Clients.Read(before[0].clients), since}}
	})[0]
}

// rate converts a recent count to a rate, or to nil.
func (t clientTraffic) rate(recent int64) *float64 {
	if t.seconds == 0 {
		return nil
	}
	return rate(recent, 0, t.seconds)
}

// throttled reports whether a quota has held a client back since the reading before.
func (t clientTraffic) throttled(c *node.ClientReading) bool {
	return t.seconds > 0 && slices.Max(c.Recent.Throttled[:]) > 0
}

// ClientRow is a client id in /api/clients. Rates are nil until they are known.
type ClientRow struct {
	ID           string   `json:"id"`
	Address      string   `json:"address"`
	Connections  int      `json:"connections"`
	Requests     int64    `json:"requests"`
	Produced     int64    `json:"produced_bytes"`
	Fetched      int64    `json:"fetched_bytes"`
	RequestRate  *float64 `json:"requests_per_second"`
	ProducedRate *float64 `json:"produced_bytes_per_second"`
	FetchedRate  *float64 `json:"fetched_bytes_per_second"`
	// Processing is the processing time of its requests per second. Requests overlap, so it can exceed the number of CPUs.
	Processing *float64 `json:"processing_seconds_per_second"`
	Throttled  bool     `json:"throttled,omitempty"`
}

// rows sums Kafka's clients by id, in that order.
func (t clientTraffic) rows() []ClientRow {
	byID := map[string]ClientRow{}
	for _, c := range t.clients {
		if c.ID == node.MQTTClients && c.Address == "" {
			continue
		}
		row, known := byID[c.ID]
		if !known {
			row = ClientRow{ID: escape.ID(c.ID), RequestRate: t.rate(0), ProducedRate: t.rate(0), FetchedRate: t.rate(0), Processing: t.rate(0)}
		}

		row.Address = c.Address
		row.Throttled = row.Throttled || t.throttled(&c)
		row.Connections += c.Connections
		row.Requests += c.Total.Requests
		row.RequestRate = sum(row.RequestRate, t.rate(c.Recent.Requests))
		for _, calls := range c.APIs.Calls {
			if row.Processing != nil {
				*row.Processing += time.Duration(calls.Nanos).Seconds() / t.seconds
			}
		}
		for _, f := range c.Flows {
			row.Produced += f.Total.Produced
			row.Fetched += f.Total.Fetched
			row.ProducedRate = sum(row.ProducedRate, t.rate(f.Recent.Produced))
			row.FetchedRate = sum(row.FetchedRate, t.rate(f.Recent.Fetched))
		}
		byID[c.ID] = row
	}
	return slices.SortedFunc(maps.Values(byID), func(a, b ClientRow) int { return strings.Compare(a.ID, b.ID) })
}

func (v *view) clients(p *parameters) (any, error) {
	rows := v.clientTraffic().rows()
	order := p.choice("sort", "id", "rate", "requests", "processing")
	return listed(p, rows, func(c *ClientRow) string { return c.ID }, func(a, b *ClientRow) int {
		switch order {
		case "rate":
			return byRate(sum(a.ProducedRate, a.FetchedRate), sum(b.ProducedRate, b.FetchedRate))
		case "processing":
			return byRate(a.Processing, b.Processing)
		case "requests":
			return byRate(a.RequestRate, b.RequestRate)
		}
		return strings.Compare(a.ID, b.ID)
	}), nil
}
