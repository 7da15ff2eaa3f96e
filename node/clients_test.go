package node

import (
	"fmt"
	"testing"

	"millrace/engine/model"
)

func TestOneUserCannotTakeAllCounts(t *testing.T) {
	var clients Clients
	for i := range 2 * clientsMax {
		var tally Tally
		clients.Join(&tally, "greedy", fmt.Append(nil, i), "host:1")
		for topic := range 50 {
			tally.Flow(model.TopicID{1, byte(topic)}).Produced.Add(1)
		}
	}
	var tally Tally
	clients.Join(&tally, "other", []byte("app"), "host:2")
	tally.Flow(model.TopicID{2}).Produced.Add(7)
	var flows, greedy, other int64
	eachFlow(&clients, func(user, client string, topic model.TopicID, flow FlowCounts) {
		if flows++; user == "greedy" {
			greedy += flow.Produced
		} else if client == "app" && topic == (model.TopicID{2}) {
			other += flow.Produced
		}
	})
	if flows > flowsMax+clientsMax+3 || greedy != 2*clientsMax*50 || other != 7 {
		t.Errorf("%d flows, with %d bytes of the greedy user and %d of the other", flows, greedy, other)
	}
}
