package node

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"millrace/engine/model"
	"millrace/internal/logs"
)

func TestOldClientsOutlastManyOtherIDs(t *testing.T) {
	var clients Clients
	visit := func(id string, old bool) {
		var tally Tally
		clients.Join(&tally, "user", []byte(id), "host:1")
		if old {
			tally.NoteVersion(VersionUse{API: "Fetch"}, time.Unix(1, 0), time.Hour, new(logs.Limiter))
		}
		tally.Leave()
	}
	visit("nightly", true)
	for i := range 3 * clientsMax {
		visit(fmt.Sprint(i), false)
	}
	if !slices.ContainsFunc(clients.Old(), func(c OldClient) bool { return c.ID == "nightly" }) {
		t.Errorf("the old client is forgotten: %v", clients.Old())
	}
	requests := int64(0)
	for i := range 3 * clientsMax {
		visit(fmt.Sprint("old", i), true)
	}
	for _, c := range clients.Old() {
		requests += c.Requests
	}
	if rows := len(clients.Old()); requests != 3*clientsMax+1 || rows > 2*clientsMax {
		t.Errorf("%d requests in %d rows", requests, rows)
	}
}

func TestManyClientIDsEraseNoTotals(t *testing.T) {
	var clients Clients
	write := func(user, id string) {
		var tally Tally
		clients.Join(&tally, user, []byte(id), "host:1")
		tally.Flow(model.TopicID{1}).Produced.Add(1)
		tally.Leave()
	}
	write("bob", "nightly")
	for i := range 3 * clientsMax {
		write("anna", fmt.Sprint(i))
	}
	totals := map[string]int64{}
	eachFlow(&clients, func(user, client string, topic model.TopicID, flow FlowCounts) {
		if user == "bob" {
			user = client
		}
		if topic == (model.TopicID{1}) {
			totals[user] += flow.Produced
		}
	})
	if totals["nightly"] != 1 || totals["anna"] != 3*clientsMax {
		t.Error(totals)
	}
}
