package admin

import (
	"maps"
	"slices"
	"strings"
	"time"

	"millrace/internal/escape"
	"millrace/meta/cluster"
	"millrace/node"
)

// clientTraffic is a reading of this node's clients.
type clientTraffic []clientRates

func (v *view) clientTraffic() clientTraffic {
	return v.clientBoard.look(func(before []clientRates, since float64) (all []clientRates) {
		type name struct{ user, id string }
		var earlier []node.ClientReading
		averages := map[name]*clientRates{}
		for i := range before {
			earlier = append(earlier, before[i].ClientReading)
			if c := &before[i]; c.averaged {
				averages[name{c.User, c.ID}] = c
			}
		}

		window := min(time.Duration(v.Config.QuotaWindows.Number)*v.Config.QuotaWindows.Length, quotaWindowMax)
		for _, r := range v.Clients.Read(earlier) {
			c := newClientRates(r, since)
			if average := averages[name{c.User, c.ID}]; c.throttled || average != nil {
				for key := range c.limits {
					_, c.limits[key] = v.Quotas.Rule(cluster.QuotaKey(key), c.User, c.ID)
				}
				c.average(average, window)
			}
			all = append(all, c)
		}
		return all
	})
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
	// Preliminary is set while a throttled client has been watched too briefly to average its bursts.
	Preliminary bool `json:"preliminary,omitempty"`
}

// rows sums Kafka's clients by id, in that order.
func (t clientTraffic) rows() []ClientRow {
	byID := map[string]ClientRow{}
	for _, c := range t {
		if c.ID == node.MQTTClients && c.Address == "" {
			continue
		}
		row, known := byID[c.ID]
		if !known {
			row = ClientRow{ID: escape.ID(c.ID), RequestRate: c.rate(0), ProducedRate: c.rate(0), FetchedRate: c.rate(0), Processing: c.rate(0)}
		}

		row.Address = c.Address
		row.Throttled = row.Throttled || c.throttled
		row.Preliminary = row.Preliminary || c.preliminary
		row.Connections += c.Connections
		row.Requests += c.Total.Requests
		row.RequestRate = sum(row.RequestRate, c.rate(c.Recent.Requests))
		if row.Processing != nil {
			*row.Processing += c.processing.Seconds() / c.seconds
		}
		for _, f := range c.Flows {
			row.Produced += f.Total.Produced
			row.Fetched += f.Total.Fetched
			row.ProducedRate = sum(row.ProducedRate, c.rate(f.Recent.Produced))
			row.FetchedRate = sum(row.FetchedRate, c.rate(f.Recent.Fetched))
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
