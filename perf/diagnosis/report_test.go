package diagnosis

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

// healthy returns one second of three nodes at about a third of their capacity.
func healthy() Sample {
	s := Sample{Seconds: 1}
	for id := int32(1); id <= 3; id++ {
		s.Nodes = append(s.Nodes, Node{
			ID: id, State: Measured, UptimeSeconds: 1e5, Leaders: 4, PreferredLeaders: 4, Seconds: 1, Host: fmt.Sprint(id),
			CPU:     CPU{Allowed: []int{0, 1, 2, 3}, Procs: 4, ProcessSeconds: 1, BusySeconds: 1.2},
			Loops:   []Loop{{Protocol: "kafka", BusySeconds: 0.2, BusiestFraction: 0.3, BusiestUser: "anna", BusiestClient: "shop"}},
			Disks:   []Disk{{Directory: "/data", BusySeconds: 0.33, AppendedBytes: 30e6, DeviceWrittenBytes: 30e6}},
			Produce: ProduceTime{Requests: 500, WriteSeconds: 0.1, FollowersSeconds: 0.5},
			Followers: []Follower{
				{ID: id%3 + 1, Confirmations: 500, ConfirmSeconds: 0.5},
				{ID: (id+1)%3 + 1, Confirmations: 500, ConfirmSeconds: 0.5},
			},
			Clients: []Client{{User: "anna", ID: "shop", Requests: 500,
				Flows: []Flow{{Topic: "orders", Batches: 1000, Records: 10000, ProducedBytes: 10e6, StoredBytes: 10e6}}}},
			Topics: []Topic{{Name: "orders", Partitions: 12, Leaders: 4, Batches: 1000, ProducedBytes: 10e6, HottestBytes: 2.6e6}},
		})
	}
	return s
}

// check changes a healthy sample, and expects exactly these causes and a phrase in the report.
func check(t *testing.T, causes, phrase string, change func(n []Node)) {
	t.Helper()
	checkSample(t, causes, phrase, func(s *Sample) { change(s.Nodes) })
}

func checkSample(t *testing.T, causes, phrase string, change func(*Sample)) {
	t.Helper()
	s := healthy()
	change(&s)
	report := Diagnose(s)

	var got []string
	for _, f := range report.Findings {
		got = append(got, string(f.Cause))
	}
	if strings.Join(got, " ") != causes || !strings.Contains(fmt.Sprint(report), phrase) {
		t.Errorf("got %v, want [%s] and %q: %v", got, causes, phrase, report)
	}
	if text, err := json.Marshal(report); err != nil || strings.Contains(string(text), "null") {
		t.Errorf("%v: %s", err, text)
	}
}

func TestOrdinaryDays(t *testing.T) {
	check(t, "", "the disk of node 1 (33 %). The capacity of the network is not measured", func([]Node) {})
	check(t, "", "{followers 0.001 0.83", func([]Node) {})
	check(t, "", "No node", func(n []Node) { clear(n) })
	check(t, "", "there was no load", func(n []Node) {
		for i := range n {
			n[i] = Node{State: Measured, Seconds: 1}
		}
	})
	check(t, "", "Only 2 of 3", func(n []Node) { n[2] = Node{ID: 3, State: Silent} })
	check(t, "", "no quorum", func(n []Node) { n[1], n[2] = Node{ID: 2, State: Silent}, Node{ID: 3, State: Down} })
	check(t, "", "A restart of node 2", func(n []Node) {
		n[1] = Node{ID: 2, State: Stopped}
		n[0].Followers[0].LagSeconds = 3
		n[0].Clients[0].Connections = 100
	})
	check(t, "", "catching up", func(n []Node) {
		n[1].UptimeSeconds = 20
		n[1].OutOfSync = 5
		n[1].Topics = nil
		n[1].Disks[0].BusySeconds = 1
		n[0].Disks[0] = Disk{BusySeconds: 1, AppendedBytes: 30e6, ColdReadBytes: 90e6, DeviceReadBytes: 90e6}
	})
}

func TestCPU(t *testing.T) {
	check(t, "cpu", "3.80 of 4", func(n []Node) {
		n[0].CPU.ProcessSeconds = 3.8
		n[0].Loops[0].BusySeconds = 1
	})
	check(t, "cpu", "GOMAXPROCS=4", func(n []Node) { n[0].CPU.Procs = 1 })
	check(t, "other_processes", "take 75 %", func(n []Node) { n[0].CPU.BusySeconds = 4 })
	check(t, "other_processes", "hypervisor", func(n []Node) { n[0].CPU.BusySeconds, n[0].CPU.StolenSeconds = 4, 2 })
	check(t, "cpu", "nodes 1, 2, 3", func(n []Node) {
		for i := range n {
			n[i].Host = "shared"
			n[i].CPU.BusySeconds = 3.8
		}
	})
	check(t, "cpu_throttled", "--cpus=2", func(n []Node) { n[0].CPU = CPU{Limit: 1, Periods: 10, ThrottledPeriods: 6} })
	check(t, "", "", func(n []Node) { n[0].CPU = CPU{Limit: 1, Periods: 10, ThrottledPeriods: 1} })
	check(t, "event_loop", "millrace.net.loops=4", func(n []Node) { n[0].Loops[0].BusySeconds = 1 })
	check(t, "connection", `"shop" of user anna`, func(n []Node) { n[0].Loops[0].BusySeconds, n[0].Loops[0].BusiestFraction = 1, 1 })
}

func TestDisk(t *testing.T) {
	check(t, "disk", "more throughput", func(n []Node) { n[0].Disks[0].BusySeconds = 0.9 })
	check(t, "disk", "another process", func(n []Node) { n[0].Disks[0] = Disk{BusySeconds: 1, DeviceWrittenBytes: 1e8} })
	check(t, "cold_reads", "--user bob --client-id replay consumer_byte_rate=30000KB", func(n []Node) {
		n[0].Disks[0] = Disk{BusySeconds: 1, AppendedBytes: 30e6, ColdReadBytes: 300e6, DeviceReadBytes: 90e6}
		n[0].Clients = append(n[0].Clients, Client{User: "bob", ID: "replay", Flows: []Flow{{ColdBytes: 90e6}}})
	})
	shared := func(id string, flows ...Flow) func([]Node) {
		return func(n []Node) {
			n[0].Disks[0] = Disk{BusySeconds: 1, AppendedBytes: 30e6, ColdReadBytes: 300e6, DeviceReadBytes: 90e6}
			n[0].Clients = append(n[0].Clients, Client{ID: id, Flows: append(flows, Flow{Topic: "old", FetchedBytes: 90e6, ColdBytes: 90e6})})
		}
	}
	check(t, "cold_reads", "of its own first. []", shared("rdkafka"))
	check(t, "cold_reads", "of its own first. []", shared("app", Flow{Topic: "live", FetchedBytes: 1e3}))
	syncs := func(count, bytes int64) func([]Node) {
		return func(n []Node) {
			n[0].Disks[0] = Disk{BusySeconds: 1, AppendedBytes: bytes, Syncs: count, SyncSeconds: 1}
			n[0].Produce.FsyncSeconds = 5
			n[0].Topics[0].FlushMessages = 1
		}
	}
	check(t, "slow_fsync", "flush.messages=1 from topic orders", syncs(25, 1e6))
	check(t, "disk", "", syncs(25, 100e6))
	check(t, "", "", syncs(1000, 30e6))
}

func TestFollowers(t *testing.T) {
	slow := func(is func(link) bool) func([]Node) {
		return func(nodes []Node) {
			for _, n := range nodes {
				for i, f := range n.Followers {
					if is(link{leader: n.ID, follower: f.ID}) {
						n.Followers[i].ConfirmSeconds = 25
					}
				}
			}
		}
	}
	check(t, "slow_follower", "Node 3 holds", slow(func(l link) bool { return l.follower == 3 }))
	check(t, "slow_follower", "Node 3 holds", slow(func(l link) bool { return l.leader == 3 }))
	check(t, "slow_follower", "Node 3 holds", slow(func(l link) bool { return l.touches(3) }))
	for _, is := range []func(link) bool{
		func(l link) bool { return l.leader == 3 && l.follower == 1 },
		func(l link) bool { return l.leader == 1 && l.follower == 3 },
		func(l link) bool { return l.touches(1) && l.touches(3) },
	} {
		check(t, "slow_follower", "The link between node 1 and node 3 holds", slow(is))
	}
	check(t, "slow_follower", "Node 3 holds", slow(func(l link) bool { return l == link{3, 1, 0} || l == link{2, 3, 0} }))
	check(t, "slow_follower", "replication between nodes 1, 2, 3", func(n []Node) {
		slow(func(link) bool { return true })(n)
		n[1].Followers, n[2].Followers = nil, nil
	})
	check(t, "slow_follower", "even the fastest", slow(func(link) bool { return true }))
	check(t, "disk slow_follower", "the finding above about node 2", func(n []Node) {
		n[1].Disks[0].BusySeconds = 1
		n[0].Followers[0] = Follower{ID: 2, LagSeconds: 4}
	})
}

func TestFollowerWithSlowFsyncsNeedsLessLatency(t *testing.T) {
	follower := func(syncs, deviceBytes int64, confirmSeconds float64) func([]Node) {
		return func(n []Node) {
			seconds := 0.02 * float64(syncs)
			n[1].Produce = ProduceTime{}
			n[1].Disks[0] = Disk{BusySeconds: seconds, AppendedBytes: 160e3, DeviceWrittenBytes: deviceBytes, Syncs: syncs, SyncSeconds: seconds}
			n[0].Followers[0].ConfirmSeconds = 500 * confirmSeconds
			n[0].Topics[0].FlushMessages = 1
		}
	}
	check(t, "slow_fsync slow_follower", "160 kB/s of appends. Use a disk with a lower write latency", follower(48, 500e3, 0.035))
	check(t, "slow_fsync slow_follower", "flush.messages=1 from topic orders", follower(20, 500e3, 0.025))
	check(t, "slow_fsync", "lower write latency", follower(48, 500e3, 0.001))
	check(t, "", "", follower(20, 500e3, 0.001))
	check(t, "slow_follower", "The link", follower(20, 500e3, 0.5))
	check(t, "disk slow_follower", "another process", follower(48, 100e6, 0.035))
}

func TestQuota(t *testing.T) {
	throttles := []Throttle{{Quota: "producer_byte_rate", Seconds: 0.8, Limit: 1e7, User: new("*")}}
	check(t, "quota disk", `--user anna --client-id 'it'\''s; x' producer_byte_rate=40000000`, func(n []Node) {
		for i := range n {
			n[i].Clients[0].ID = "it's; x"
		}
		n[0].Disks[0].BusySeconds = 1
		n[0].Clients[0].Throttles = throttles
		n[1].Clients[0].Throttles = throttles
	})
	check(t, "", "has changed since", func(n []Node) {
		n[0].Clients[0].Throttles = []Throttle{{Quota: "producer_byte_rate", Seconds: 1, Limit: 50, User: new("*"), Changed: true}}
	})
	check(t, "disk quota quota quota quota quota", `client "2999"`, func(n []Node) {
		n[0].Disks[0].BusySeconds = 1
		for i := range 3000 {
			n[0].Clients = append(n[0].Clients, Client{ID: fmt.Sprint(i), Throttles: []Throttle{{Seconds: float64(i) / 3000}}})
		}
	})
}

func TestQuotaCommandChangesTheRuleThatExists(t *testing.T) {
	f := func(user, client *string, want string) {
		t.Helper()
		check(t, "quota", want+" producer_byte_rate=400]", func(n []Node) {
			n[0].Clients[0].Throttles = []Throttle{{Quota: "producer_byte_rate", Seconds: 1, Limit: 100, User: user, Client: client}}
		})
	}
	f(new("anna"), nil, "quota set --user anna")
	f(nil, new("shop"), "quota set --client-id shop")
	f(new("anna"), new("*"), "one of its own. [millrace quota set --user anna --client-id shop")

	bulk := producer("backfill", "archive", 198)
	bulk.Quotas = []Throttle{{Quota: "producer_byte_rate", Limit: 1e9, Client: new("backfill")}}
	check(t, "cpu dominant_client", "quota set --client-id backfill producer_byte_rate=", saturatedBy(producer("shop", "orders", 2), bulk))
}

func TestSkew(t *testing.T) {
	check(t, "hot_partition", "orders-0", func(n []Node) { n[0].Topics[0].ProducedBytes, n[0].Topics[0].HottestBytes = 50e6, 42e6 })
	leads := func(leaders, preferred int) func([]Node) {
		return func(n []Node) {
			n[0].Topics[0].ProducedBytes = 30e6
			n[0].Leaders, n[0].PreferredLeaders = leaders, preferred
		}
	}
	check(t, "uneven_leaders", "topic elect --all", leads(12, 4))
	check(t, "uneven_leaders", "balance --execute", leads(12, 12))
	check(t, "uneven_leaders", "--by traffic", leads(4, 4))
	single := func(busy float64) func([]Node) {
		return func(n []Node) {
			n[0].Topics[0] = Topic{Name: "log", Partitions: 1, ProducedBytes: 90e6, HottestBytes: 90e6}
			n[0].Loops[0].BusySeconds = busy
		}
	}
	check(t, "", "", single(0.3))
	check(t, "hot_partition", "--partitions 6", single(0.7))
}

func TestHabits(t *testing.T) {
	flow := func(f Flow) func([]Node) { return func(n []Node) { n[0].Clients[0].Flows[0] = f } }
	check(t, "tiny_batches", "linger.ms=40", flow(Flow{Topic: "orders", Batches: 5000, Records: 5000, ProducedBytes: 1e6}))
	check(t, "", "", flow(Flow{Topic: "orders", Batches: 50, Records: 50, ProducedBytes: 1e4}))
	check(t, "", "", flow(Flow{Topic: "orders", Batches: 1000, Records: 1000, ProducedBytes: 1e8}))
	check(t, "discarded_compression", "orders --config compression.type=producer",
		flow(Flow{Topic: "orders", DecodedBytes: 2e6, DecodedStoredBytes: 9e6}))
	check(t, "discarded_compression", "read on at once. []", flow(Flow{Topic: Others, DecodedBytes: 2e6, DecodedStoredBytes: 9e6}))
	check(t, "", "", flow(Flow{Topic: "orders", DecodedBytes: 90e6, DecodedStoredBytes: 99e6}))
	check(t, "discarded_compression", `read by client "py" of user bob.`, func(n []Node) {
		n[0].Clients[0].Flows[0] = Flow{Topic: "orders", DecodedBytes: 2e6, DecodedStoredBytes: 9e6}
		n[1].Clients = append(n[1].Clients, Client{User: "bob", ID: "py", Flows: []Flow{{Topic: "orders", FetchedBytes: 1}}})
	})
	check(t, "tiny_batches", "buffer.memory=104857600", func(n []Node) {
		n[0].Clients[0].Flows, n[0].Topics = nil, n[0].Topics[:1]
		for i := range 40 {
			name := fmt.Sprint("t", i)
			n[0].Clients[0].Flows = append(n[0].Clients[0].Flows, Flow{Topic: name, Batches: 140, Records: 140, ProducedBytes: 1e4})
			n[0].Topics = append(n[0].Topics, Topic{Name: name, Partitions: 10})
		}
	})
	check(t, "connection_churn", "60 connections a second", func(n []Node) {
		for i := range 30 {
			n[0].Clients = append(n[0].Clients, Client{User: "bob", ID: fmt.Sprint("producer-", i), Connections: 2, Requests: 5})
		}
	})
}
