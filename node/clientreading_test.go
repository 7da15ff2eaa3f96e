package node

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/node/quota"
)

func eachFlow(c *Clients, visit func(user, client string, topic model.TopicID, total FlowCounts)) {
	for _, r := range c.Read(nil) {
		for _, f := range r.Flows {
			visit(r.User, r.ID, f.Topic, f.Total)
		}
	}
}

func TestRecentCountsSurviveEviction(t *testing.T) {
	var clients Clients
	write := func(id string, bytes int64) {
		var tally Tally
		clients.Join(&tally, "anna", []byte(id), "host:1")
		tally.Request()
		tally.Flow(model.TopicID{1}).Produced.Add(bytes)
		tally.Leave()
	}
	write("returns", 1e9)
	write("leaves", 1e9)
	before := clients.Read(nil)

	const visits = 3 * clientsMax
	for i := range visits - 1 {
		write(fmt.Sprint(i), 1)
	}
	write("returns", 1)

	var bytes, requests, opened, returned int64
	for _, r := range clients.Read(before) {
		requests += r.Recent.Requests
		opened += r.Recent.Opened
		for _, f := range r.Flows {
			bytes += f.Recent.Produced
			if r.ID == "returns" {
				returned += f.Recent.Produced
			}
		}
	}
	if bytes != visits || requests != visits || opened != visits || returned != 1 {
		t.Errorf("%d bytes, %d requests and %d connections, want %d; the returning client has %d", bytes, requests, opened, visits, returned)
	}
}

func TestThrottledTimeCountsOnceAndAsItPasses(t *testing.T) {
	var held throttles
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	wait := func(from int64, d time.Duration) {
		held.add(at(from), quota.Throttle{Wait: d, Quota: cluster.ConsumerByteRate}, nil)
	}
	f := func(second int64, want time.Duration) {
		t.Helper()
		if got, _ := held.read(at(second)); got != [clientQuotas]time.Duration{cluster.ConsumerByteRate: want} {
			t.Errorf("at %d: got %v, want %v", second, got, want)
		}
	}

	wait(0, 30*time.Second)
	wait(1, 2*time.Second)
	f(5, 5*time.Second)
	wait(20, 20*time.Second)
	f(100, 40*time.Second)
	wait(100, time.Second)
	f(200, 41*time.Second)
}

func TestMadeUpTopicsDoNotCrowdOutRefusals(t *testing.T) {
	var clients Clients
	var tally Tally
	clients.Join(&tally, "anna", []byte("shop"), "host:1")
	unknown, denied := Refusal{API: 3, Code: 3}, Refusal{API: 0, Code: 29}
	for i := range 10 * refusalsMax {
		tally.Refused(unknown, RefusedRequest{Topic: fmt.Sprint(i)})
	}
	before := clients.Read(nil)
	tally.Refused(unknown, RefusedRequest{Topic: "last"})
	tally.Refused(denied, RefusedRequest{Topic: "orders"})

	want := map[Refusal]Refused{unknown: {1, RefusedRequest{Topic: "last"}}, denied: {1, RefusedRequest{Topic: "orders"}}}
	if got := clients.Read(before)[0].APIs.Refusals; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
