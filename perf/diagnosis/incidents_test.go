package diagnosis

import (
	"cmp"
	"slices"
	"testing"
)

func TestWhatBlocksARestart(t *testing.T) {
	f := func(h Health, n NodeHealth, want ...ConditionKind) {
		t.Helper()
		h.HasController = h.Voters == nil
		h.Nodes = []NodeHealth{n}
		all := h.Conditions()
		var got []ConditionKind
		for _, c := range all.Blocking() {
			got = append(got, c.Kind)
		}
		if len(all) == 0 || !slices.Equal(got, want) || all.Healthy() != (len(want)+len(n.Full) == 0) {
			t.Errorf("want %v to block, got %+v", want, all)
		}
	}
	up := NodeHealth{State: "up"}
	f(Health{Voters: []int32{1, 2, 3}}, up, NoController)
	f(Health{UnderReplicated: 1}, NodeHealth{State: "fenced"}, NodeDown, UnderReplicated)
	f(Health{Offline: 1}, up, Offline)
	f(Health{}, NodeHealth{State: "fenced", Faults: []string{"its disk hangs"}}, NodeFault)
	f(Health{}, NodeHealth{State: "up", Damage: []Damage{{}}}, Damaged)
	f(Health{Corrupt: 1}, up, Damaged)
	f(Health{}, NodeHealth{State: "up", Full: []string{"/data"}})
	f(Health{TooFewRacks: 1, LostRecords: 1}, NodeHealth{State: "up", Filling: []string{"/data"}, Damage: []Damage{{Lost: true}}})
}

func withHealth(s *Sample, h Health) {
	h.HasController = true
	s.Health = h.Conditions()
}

func TestFailuresComeFirst(t *testing.T) {
	refuse := func(code string) func(*Sample) {
		return func(s *Sample) {
			s.Nodes[0].Clients[0].Refusals = []Refusal{{API: "Produce", Error: code, Requests: 5}}
		}
	}
	checkSample(t, "", "No limit of this load", refuse("NOT_LEADER_OR_FOLLOWER"))
	checkSample(t, "refused", `failing. Produce requests of client "shop" of user anna get MESSAGE_TOO_LARGE`, refuse("MESSAGE_TOO_LARGE"))
	checkSample(t, "refused disk", "Node 1: /data is full. Add space", func(s *Sample) {
		refuse("KAFKA_STORAGE_ERROR")(s)
		s.Nodes[1].Disks[0].BusySeconds = 1
		withHealth(s, Health{Nodes: []NodeHealth{{ID: 1, State: "up", Full: []string{"/data"}}}})
	})
	checkSample(t, "disk refused", "Create the topic", func(s *Sample) {
		s.Nodes[0].Clients[0].Refusals = []Refusal{{API: "Metadata", Error: "UNKNOWN_TOPIC_OR_PARTITION", Requests: 5}}
		s.Nodes[1].Disks[0].BusySeconds = 1
	})
	checkSample(t, "connection_limit", `98 %, is that of client "leak"`, func(s *Sample) {
		s.Nodes[0].Admission = Admission{Open: 100, Limit: 100, RefusedTotal: 7}
		s.Nodes[0].Clients = append(s.Nodes[0].Clients, Client{ID: "leak", Open: 98}, Client{ID: "other", Open: 2})
	})

	stop := func(offline int) func(*Sample) {
		return func(s *Sample) {
			s.Nodes[1] = Node{ID: 2, State: Stopped}
			withHealth(s, Health{Offline: offline, UnderReplicated: 4, Nodes: []NodeHealth{{ID: 2, State: "stopped"}}})
		}
	}
	checkSample(t, "unavailable", "There is no controller", func(s *Sample) { s.Health = new(Health).Conditions() })
	checkSample(t, "refused", "user or password", refuse("SASL_AUTHENTICATION_FAILED"))
	checkSample(t, "", "as in a rolling restart", stop(0))
	checkSample(t, "unavailable", "Node 2 is stopped: start", stop(2))
}

func TestRefusalsNameTheirTopicOrLogin(t *testing.T) {
	f := func(phrase string, refusals ...Refusal) {
		t.Helper()
		check(t, "refused", phrase, func(n []Node) {
			for i, r := range refusals {
				r.Error = cmp.Or(r.Error, "MESSAGE_TOO_LARGE")
				r.Requests = int64(5 + i)
				n[i].Clients[0].Refusals = []Refusal{r}
			}
		})
	}
	f(`were for topic "b", for topic "a".`, Refusal{Topic: "a"}, Refusal{Topic: "b"}, Refusal{Topic: Others})
	f("of user anna. Send smaller", Refusal{Topic: Others})
	const failed = "SASL_AUTHENTICATION_FAILED"
	f("for user bob from 192.0.2.7.", Refusal{Error: failed, User: "bob", Address: "192.0.2.7"})
	f("for no known user from 192.0.2.7.", Refusal{Error: failed, Address: "192.0.2.7"})
}

// group returns a group that is 30,000 records behind.
func group(finding Cause) Group {
	return Group{ID: "billing", Members: 1, Finding: finding, Summary: "does this.", Advice: "Do that.",
		Bookmarks: []Bookmark{{Topic: "orders", Lag: 30_000}}}
}

func TestVerdictsOfGroups(t *testing.T) {
	f := func(causes, phrase string, groups ...Group) {
		t.Helper()
		checkSample(t, causes, phrase, func(s *Sample) { s.Groups = groups })
	}
	f("growing_lag", `Consumer group "billing" does this.`, group(GrowingLag))
	f("stuck_partition growing_lag", "millrace group describe billing", group(StuckPartition), group(GrowingLag))
	f("skipped_records rebalancing", "Do that.", group(SkippedRecords), group(Rebalancing))
	f("", "", group(""))

	undecided := group("")
	undecided.Undecided = true
	f("", "Watch for 30 seconds", undecided)
	checkSample(t, "", "groups were not looked at", func(s *Sample) { s.GroupsMissing = true })
}

func TestOpenTransactions(t *testing.T) {
	open := func(age float64, readers int64) func(*Sample) {
		return func(s *Sample) {
			s.Transactions = []Transaction{{ID: "a; b", AgeSeconds: age, Topics: []string{"orders"}, Records: 20_000, Abort: "abort"}}
			s.Nodes[0].Clients[0].Calls = []Call{{API: "Fetch", Requests: 2, Committed: readers}}
		}
	}
	checkSample(t, "", "", open(2, 2))
	checkSample(t, "", "would hold up", open(30, 0))
	checkSample(t, "", "would hold up", open(30, 2)) // They read other topics.
	checkSample(t, "open_transaction", "abort --transactional-id 'a; b'", func(s *Sample) {
		open(30, 2)(s)
		s.Groups = []Group{group(StuckPartition)}
	})
}

func TestRequests(t *testing.T) {
	client := func(open int, call Call, flows ...Flow) func([]Node) {
		return func(n []Node) {
			n[0].Clients = append(n[0].Clients, Client{ID: "app", Open: open, Calls: []Call{call}, Flows: flows})
		}
	}
	check(t, "request_flood", "10000 Metadata requests", client(1, Call{API: "Metadata", Requests: 10_000, Seconds: 0.5}))
	check(t, "", "", client(5000, Call{API: "Heartbeat", Requests: 2000}))
	check(t, "request_flood", "fetch.max.wait.ms=500", client(1, Call{API: "Fetch", Requests: 900, Empty: 800}))
	check(t, "", "", client(1, Call{API: "Fetch", Requests: 900, Empty: 2}))
	check(t, "request_flood", "Commit once a second", client(2, Call{API: "OffsetCommit", Requests: 300}))
	check(t, "request_flood", "of 1.0 records", client(2, Call{API: "EndTxn", Requests: 600}, Flow{Batches: 600, Records: 600}))
	check(t, "request_flood cpu", `processing time, 100 %, is that of client "app"`, func(n []Node) {
		client(1, Call{API: "Metadata", Requests: 10_000, Seconds: 3})(n)
		n[0].CPU.ProcessSeconds = 4
	})

	produce := func(open int, call Call, records int64) func([]Node) {
		call.API = "Produce"
		return client(open, call, Flow{Topic: "orders", Batches: call.Requests, Records: records, ProducedBytes: 100 * records})
	}
	check(t, "round_trips", "do not wait for each record", produce(2, Call{Requests: 172}, 172))
	check(t, "round_trips", "only slows it down", produce(2, Call{Requests: 900, Prompt: 900}, 900))
	check(t, "round_trips", "max.in.flight", produce(2, Call{Requests: 80, Prompt: 78}, 8000))
	check(t, "", "", produce(2, Call{Requests: 100}, 100))
	check(t, "", "", produce(2, Call{Requests: 900, Pipelined: 300, Prompt: 600}, 90_000))
	check(t, "", "", produce(600, Call{Requests: 600}, 600))
}

func TestGroupWithoutMembersLimitsNoLoad(t *testing.T) {
	const warning = ` Group "billing" has no member, and its unread records are at stake.`
	for verdict, cause := range map[string]Cause{"no_member": GrowingLag, "skipped": SkippedRecords} {
		s := healthy()
		s.Groups = []Group{group(cause)}
		s.Groups[0].Members = 0
		s.Groups[0].Verdict = verdict
		f := func(summary string) {
			t.Helper()
			r := Diagnose(s)
			if r.Summary != summary+warning || len(r.Findings) != 1 || r.Findings[0].Cause != cause || r.Findings[0].Bottleneck {
				t.Errorf("%s: got %q with %+v", verdict, r.Summary, r.Findings)
			}
		}
		f("No limit of this load was found.")

		for i := range s.Nodes {
			s.Nodes[i].Topics = nil
		}
		f("No records were written or read, so there was no load whose limit could be found.")
	}
}

func TestRefusedCommitsLimitNoLoad(t *testing.T) {
	s := healthy()
	s.Groups = []Group{group(StuckPartition)}
	s.Groups[0].Refused = true

	const want = `No limit of this load was found. A second program uses the id of group "billing", and its commits are refused.`
	if r := Diagnose(s); r.Summary != want || len(r.Findings) != 1 || r.Findings[0].Bottleneck {
		t.Errorf("got %q with %+v", r.Summary, r.Findings)
	}
}

func TestSlowConsumerWithoutAMembershipLimitsTheLoad(t *testing.T) {
	s := healthy()
	s.Groups = []Group{group(SkippedRecords)}
	s.Groups[0].Members = 0
	s.Groups[0].Verdict = "skipped"
	s.Groups[0].Reads = true
	if r := Diagnose(s); len(r.Findings) != 1 || !r.Findings[0].Bottleneck {
		t.Errorf("got %q with %+v", r.Summary, r.Findings)
	}
}
