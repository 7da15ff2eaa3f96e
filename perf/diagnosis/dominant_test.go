package diagnosis

import (
	"fmt"
	"testing"
)

// producer sends megabytes a second in requests of 100 kB, over one connection.
func producer(id, topic string, megabytes float64) Client {
	return Client{
		User: "bob", ID: id, Address: "192.0.2.7", Open: 1,
		Calls: []Call{{API: "Produce", Requests: int64(10 * megabytes), Pipelined: int64(10 * megabytes), Seconds: megabytes / 100}},
		Flows: []Flow{{Topic: topic, ProducedBytes: int64(megabytes * 1e6)}},
	}
}

// saturatedBy gives the first node full CPUs and these clients, and the other nodes none.
func saturatedBy(clients ...Client) func([]Node) {
	return func(n []Node) {
		n[0].CPU.ProcessSeconds = 3.8
		for i := range n {
			n[i].Clients = nil
		}
		n[0].Clients = clients
	}
}

func equalProducers(count int) (clients []Client) {
	for i := range count {
		clients = append(clients, producer(fmt.Sprint("p", i), "orders", 50))
	}
	return clients
}

func TestClientThatSendsMostBytesIsNamed(t *testing.T) {
	light, bulk := producer("shop", "orders", 2), producer("backfill", "archive", 198)
	for _, phrase := range []string{
		`Client "backfill" of user bob sends 99 % of the bytes that saturate node 1: 198.0 MB/s, mainly to topic archive.`,
		"1 connection to node 1, the newest from 192.0.2.7",
		"[millrace quota set --user bob --client-id backfill producer_byte_rate=99000KB]",
	} {
		check(t, "cpu dominant_client", phrase, saturatedBy(light, bulk))
	}
	check(t, "cpu dominant_client dominant_client dominant_client", "sends 33 %", saturatedBy(append(equalProducers(3), light)...))
	check(t, "cpu dominant_client", "sends 100 %", func(n []Node) {
		saturatedBy(bulk)(n)
		n[1].Clients = []Client{light}
	})
	delayed := producer("shop", "orders", 2)
	delayed.Calls[0].Seconds = 20
	check(t, "cpu dominant_client", "backfill", saturatedBy(delayed, bulk))
	check(t, "event_loop dominant_client", "backfill", func(n []Node) {
		n[0].Loops[0].BusySeconds = 0.9
		n[0].Clients = []Client{light, bulk}
	})
	check(t, "other_processes dominant_client", "backfill", func(n []Node) {
		n[0].CPU.ProcessSeconds, n[0].CPU.BusySeconds = 2, 4
		n[0].Clients = []Client{light, bulk}
	})
	check(t, "cpu cpu dominant_client", "saturate nodes 1, 2: 248.0 MB/s", func(n []Node) {
		saturatedBy(light, bulk)(n)
		saturatedBy(light, producer("backfill", "archive", 50))(n[1:])
	})
}

func TestClientThatSendsMostRequestsIsNamed(t *testing.T) {
	with := func(call Call) func([]Node) {
		chatty := producer("chatty", "clicks", 4)
		chatty.Calls = []Call{call}
		return saturatedBy(chatty, producer("shop", "orders", 5))
	}
	produces := with(Call{API: "Produce", Requests: 49_950, Pipelined: 49_950, Seconds: 2})
	check(t, "cpu dominant_client", "100 % of the requests that saturate node 1: 49950 a second, mainly to topic clicks", produces)
	check(t, "cpu dominant_client", "producer_byte_rate=2000KB", produces)
	check(t, "request_flood cpu dominant_client", "request_percentage=50", with(Call{API: "Metadata", Requests: 9000, Seconds: 2}))
	check(t, "cpu", "", with(Call{API: "Fetch", Requests: 9000, Seconds: 2}))
}

func TestQuotaIsNotAdvisedForAnIDThatOthersShare(t *testing.T) {
	shared := producer("rdkafka", "archive", 198)
	check(t, "cpu dominant_client", "would share it. [millrace quota set", saturatedBy(shared, producer("shop", "orders", 2)))
	shared.Flows = append(shared.Flows, Flow{Topic: "orders", ProducedBytes: 2e6})
	check(t, "cpu dominant_client", "would share that quota. []", saturatedBy(shared))
}

func TestNoClientIsBlamedWithoutCause(t *testing.T) {
	light, bulk := producer("shop", "orders", 2), producer("backfill", "archive", 198)
	check(t, "", "", func(n []Node) { n[0].Clients = []Client{light, bulk} })
	check(t, "other_processes", "", func(n []Node) {
		n[0].CPU.BusySeconds = 4
		n[0].Clients = []Client{light, bulk}
	})
	for count := 1; count <= 8; count++ {
		check(t, "cpu", "", saturatedBy(equalProducers(count)...))
	}
	check(t, "cpu", "", saturatedBy(append(equalProducers(32), light)...))
	frequent := producer("shop", "orders", 2)
	frequent.Calls = []Call{{API: "Produce", Requests: 5000, Pipelined: 5000, Seconds: 1}}
	check(t, "cpu", "", saturatedBy(append(equalProducers(8), frequent)...))
	check(t, "cpu", "", saturatedBy(light, producer(Others, "archive", 198)))

	check(t, "cpu", "", func(n []Node) {
		saturatedBy(bulk)(n)
		n[1].Clients = []Client{light, producer("other", "orders", 198)}
	})

	fleet := producer("fleet", "orders", 200)
	fleet.Open = 100
	check(t, "cpu", "", saturatedBy(light, fleet))

	// A consumer, or the replication of other nodes' partitions, saturates the node.
	replay := Client{ID: "replay", Calls: []Call{{API: "Fetch", Requests: 100, Seconds: 3}}}
	check(t, "cpu", "", saturatedBy(light, producer("main", "orders", 30), replay))
	check(t, "cpu", "", saturatedBy(light, producer("main", "orders", 10)))
}

func TestProducerThatOutrunsItsFollowersIsNamed(t *testing.T) {
	outrun := func(n []Node) {
		n[0].Outrun = []string{"archive"}
		n[0].Clients = []Client{producer("shop", "orders", 50), producer("audit", "archive", 0.1), producer("backfill", "archive", 8)}
	}
	check(t, "dominant_client", `Client "backfill" of user bob sends 8.0 MB/s to topic archive on node 1, whose followers fall behind`, outrun)
	check(t, "dominant_client", "[millrace quota set --user bob --client-id backfill producer_byte_rate=4000KB]", outrun)
	check(t, "dominant_client", "backfill", func(n []Node) {
		outrun(n)
		n[0].Clients[2].Throttles = []Throttle{{Quota: "producer_byte_rate", Limit: 8e6, Seconds: 0.5}}
	})
}
