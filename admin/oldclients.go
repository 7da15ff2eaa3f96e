package admin

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"millrace/internal/escape"
)

const (
	queryOldClients = "admin.oldclients"
	// reportedOldClientsMax limits the rows that one node reports. Refused and recent ones come first.
	reportedOldClientsMax = 2000
)

// OldClientRow is a row of /api/old-clients: one client's use of one API version that Kafka 4 does not have.
type OldClientRow struct {
	User     string    `json:"user"`
	Client   string    `json:"client"`
	API      string    `json:"api"`
	Version  int16     `json:"version"`
	Refused  bool      `json:"refused"`
	Address  string    `json:"address"`
	Requests int64     `json:"requests"`
	Last     time.Time `json:"last"`
}

// OldClients is the response of /api/old-clients.
type OldClients struct {
	List[OldClientRow]
	NodesMissing []int32 `json:"nodes_missing"`
}

func (r *OldClientRow) name() string {
	return fmt.Sprintf("%s %s %s v%d", r.User, r.Client, r.API, r.Version)
}

func refusedFirst(a, b *OldClientRow) int {
	switch {
	case a.Refused == b.Refused:
		return strings.Compare(a.name(), b.name())
	case a.Refused:
		return -1
	}
	return 1
}

func (v *view) ownOldClients(struct{}) (rows []OldClientRow) {
	for _, c := range v.Clients.Old() {
		rows = append(rows, OldClientRow{escape.ID(c.User), escape.ID(c.ID), c.API, c.Version, c.Refused, c.Address, c.Requests, c.Last.UTC()})
	}
	slices.SortFunc(rows, func(a, b OldClientRow) int {
		if a.Refused != b.Refused {
			return refusedFirst(&a, &b)
		}
		return cmp.Or(b.Last.Compare(a.Last), refusedFirst(&a, &b))
	})
	return rows[:min(len(rows), reportedOldClientsMax)]
}

// oldClients answers which clients would not work with Kafka 4, and which are refused here, in the whole cluster.
func (v *view) oldClients(p *parameters) (any, error) {
	sums, answered := map[OldClientRow]OldClientRow{}, map[int32]bool{}
	for id, rows := range survey(v, queryOldClients, v.ownOldClients, struct{}{}) {
		answered[id] = true
		for _, r := range rows {
			key := OldClientRow{User: r.User, Client: r.Client, API: r.API, Version: r.Version, Refused: r.Refused}
			sum := sums[key]
			if r.Requests += sum.Requests; sum.Last.After(r.Last) {
				r.Last, r.Address = sum.Last, sum.Address
			}
			sums[key] = r
		}
	}
	return OldClients{listed(p, slices.Collect(maps.Values(sums)), (*OldClientRow).name, refusedFirst),
		v.missing(func(id int32) bool { return answered[id] })}, nil
}
