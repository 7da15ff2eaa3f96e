package diagnosis

import "fmt"

// These bound the rates, per second, from which a client's requests count as a flood. Many connections may share a client id, and
// each of them may be modest.
const (
	floodRequestsMin      = 200
	floodCommitsMin       = 50 // Each waits for an fsync of the Raft log.
	floodTransactionsMin  = 20 // Each waits for several.
	floodPerConnectionMin = 10
	// floodDominant is the fraction of all processing time from which a flood, and not the hardware, is blamed for saturated CPUs.
	floodDominant = 0.5
	// transactionRecordsMin is the size from which transactions are not called small.
	transactionRecordsMin = 100
)

const (
	// A producer waits for round trips if hardly any request overlaps the one before, and most follow its response at once.
	pipelinedShareMax, promptShareMin, promptRequestsMin = 0.02, 0.75, 20
	// One with a linger, or with partitions on several nodes, shows only by single records in quick succession.
	singleRecordsMax, singleRequestsMin = 1.05, 120
	// producerConnectionsMax is how many connections one producer has to a node at most.
	producerConnectionsMax = 3
	// idleMax is the utilization up to which a cluster is not what a waiting producer waits for.
	idleMax = 0.8
)

// call returns a client's use of an API.
func (c *Client) call(api string) Call {
	for _, call := range c.Calls {
		if call.API == api {
			return call
		}
	}
	return Call{}
}

// processing ranks the clients of some nodes by the time that their requests took there.
func processing(nodes []*Node) ranking {
	r := ranking{}
	for _, n := range nodes {
		for _, c := range n.Clients {
			for _, call := range c.Calls {
				if call.Seconds > 0 {
					r[c.identity()] += ratio(call.Seconds, n.Seconds)
				}
			}
		}
	}
	return r
}

// blameWork names the client that causes the most work on some nodes. If no time was measured, it goes by bytes.
func blameWork(nodes []*Node) string {
	if r := processing(nodes); len(r) > 0 {
		return r.blame("the processing time")
	}
	return rank(nodes, Flow.wireBytes).blame("the traffic")
}

// callSum is a client's use of one API on all nodes, in rates.
type callSum struct {
	nodes                                       []int32
	connections                                 int
	requests, empty, pipelined, prompt, seconds float64
}

// sumCalls sums the uses of each API by client. It leaves out connections that last for a few requests only.
func (a *analysis) sumCalls() map[identity]map[string]*callSum {
	sums := map[identity]map[string]*callSum{}
	for _, n := range a.measured {
		for _, c := range n.Clients {
			if c.ID == Others || c.churns() {
				continue
			}
			if sums[c.identity()] == nil {
				sums[c.identity()] = map[string]*callSum{}
			}

			byAPI := sums[c.identity()]
			for _, call := range c.Calls {
				if byAPI[call.API] == nil {
					byAPI[call.API] = new(callSum)
				}
				s := byAPI[call.API]
				s.nodes = including(s.nodes, n.ID)
				s.connections += max(c.Open, 1)
				s.requests += n.rate(call.Requests)
				s.empty += n.rate(call.Empty)
				s.pipelined += n.rate(call.Pipelined)
				s.prompt += n.rate(call.Prompt)
				s.seconds += ratio(call.Seconds, n.Seconds)
			}
		}
	}
	return sums
}

// floods finds clients that send many requests which carry no records. The dominant ones cause most of the processing time.
func (a *analysis) floods() (dominant, minor []Finding) {
	total := processing(a.measured).sum()
	records := rank(a.measured, func(f Flow) int64 { return f.Records })
	for who, byAPI := range a.sumCalls() {
		for api, s := range byAPI {
			what, advice := judgeFlood(api, s, records[who])
			if what == "" {
				continue
			}

			fraction := ratio(s.seconds, total)
			f := Finding{
				Cause: RequestFlood, Nodes: s.nodes, severity: fraction, key: key{client: who, api: api},
				Subject: fmt.Sprintf("the %s requests of %s", api, who),
				Text:    sentence("%s sends %s, which take %s of the cluster's processing time.", who, what, percent(fraction)),
				Advice:  advice,
			}
			if api == "EndTxn" {
				a.explained.producers[who] = true
			}
			if fraction >= floodDominant {
				dominant = append(dominant, f)
			} else {
				minor = append(minor, f)
			}
		}
	}
	return dominant, minor
}

// judgeFlood describes a client's use of an API, or returns "" if it is ordinary. records is the rate at which the client produces.
func judgeFlood(api string, s *callSum, records float64) (what, advice string) {
	exceeds := func(rate, least float64) bool {
		return rate >= least && ratio(rate, s.connections) >= floodPerConnectionMin
	}
	what = fmt.Sprintf("%.0f %s requests a second", s.requests, api)

	switch api {
	case "Produce", "ShareFetch", "ShareAcknowledge":
		// These carry records or their acknowledgements.
	case "AddPartitionsToTxn", "AddOffsetsToTxn", "TxnOffsetCommit":
		// EndTxn stands for the whole transaction.
	case "Fetch":
		if exceeds(s.empty, floodRequestsMin) {
			return fmt.Sprintf("%.0f Fetch requests a second that get no records", s.empty),
				"Set fetch.max.wait.ms=500 (fetch.wait.max.ms in librdkafka) and fetch.min.bytes=1 in that consumer. " +
					"A fetch then waits for records, and returns as soon as there are any."
		}
	case "OffsetCommit":
		if exceeds(s.requests, floodCommitsMin) {
			return what, "Commit once a second or less often, or set enable.auto.commit=true. After a crash, the consumer then reads " +
				"the records since its last commit again."
		}
	case "EndTxn":
		if exceeds(s.requests, floodTransactionsMin) && records < transactionRecordsMin*s.requests {
			return fmt.Sprintf("%s, for transactions of %.1f records", what, records/s.requests),
				"Put the records of 100 ms into one transaction. read_committed consumers then see them up to that much later."
		}
	case "Metadata":
		if exceeds(s.requests, floodRequestsMin) {
			return what, "Do not list or describe topics in a loop or for each record, since clients refresh their metadata by themselves. " +
				"Leave metadata.max.age.ms and retry.backoff.ms at their defaults."
		}
	default:
		if exceeds(s.requests, floodRequestsMin) {
			return what, "Find the loop in that application which sends them, and let it keep the answer or pause."
		}
	}
	return "", ""
}

// roundTrips finds producers that have one request in flight at a time, while the cluster could take more.
func (a *analysis) roundTrips() (found []Finding) {
	if a.Busiest.Utilization > idleMax {
		return nil
	}

	records := rank(a.measured, func(f Flow) int64 { return f.Records })
	for who, byAPI := range a.sumCalls() {
		s := byAPI["Produce"]
		if s == nil || byAPI["EndTxn"] != nil || s.pipelined > pipelinedShareMax*s.requests {
			continue
		}

		perRequest := ratio(records[who], s.requests)
		single := perRequest <= singleRecordsMax
		prompt := s.prompt >= promptShareMin*s.requests && s.requests >= promptRequestsMin
		quick := s.requests >= singleRequestsMin && s.connections <= producerConnectionsMax*len(s.nodes)
		if records[who] == 0 || !prompt && !(single && quick) {
			continue
		}

		f := Finding{
			Cause: RoundTrips, Nodes: s.nodes, severity: s.requests, key: key{client: who},
			Subject: who.String(),
			Text: sentence("%s sends %.0f Produce requests a second with %.1f records each, one at a time. "+
				"The cluster is idle while that client waits for round trips.", who, s.requests, perRequest),
			Advice: "If it is to send more, do not wait for each batch, and set max.in.flight.requests.per.connection=5 with " +
				"enable.idempotence=true, which keeps the order.",
		}
		if single {
			f.Advice = "If it is to send more, do not wait for each record, as send().get() or a flush does: send all, and check the results " +
				"in a callback. While it waits, a higher linger.ms only slows it down."
		}
		a.explained.producers[who] = prompt || s.requests < tinyBatchesMin // At a higher rate, a linger may be what it lacks.
		found = append(found, f)
	}
	return found
}
