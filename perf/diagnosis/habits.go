package diagnosis

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

// A habit is reported only from a rate per second at which it costs something.
const (
	churnConnectionsMin = 20
	tinyBatchesMin      = 500 // For each node that takes them.
	discardedBytesMin   = 2e6
)

const (
	// churnRequestsMax is how many requests a connection that serves one record may need, with its handshake and metadata.
	churnRequestsMax = 10
	// A batch is tiny below both of these.
	tinyRecords, tinyBytes = 4, 4096
	// The advised linger aims at lingerRecords in a batch, within bounds in milliseconds.
	lingerRecords, lingerMin, lingerMax = 16, 20, 100
	// lingerRequestsMin is the rate of Produce requests on a connection below which a linger would gather little.
	lingerRequestsMin = 1e3 / lingerMax
)

// churns reports whether a client's connections last for a few requests only.
func (c *Client) churns() bool {
	return c.Connections > 0 && c.Requests <= churnRequestsMax*c.Connections
}

// connectionChurn judges by user, because a client that is made for each record often has a new id each time.
func (a *analysis) connectionChurn() (found []Finding) {
	if len(a.restarting()) > 0 {
		return nil // All clients of a node connect anew.
	}
	type churn struct {
		nodes       []int32
		connections ranking
		requests    float64
	}
	users := map[string]*churn{}
	for _, n := range a.measured {
		for _, c := range n.Clients {
			if !c.churns() {
				continue
			}
			u := users[c.User]
			if u == nil {
				u = &churn{connections: ranking{}}
				users[c.User] = u
			}
			u.nodes = including(u.nodes, n.ID)
			u.connections[c.identity()] += n.rate(c.Connections)
			u.requests += n.rate(c.Requests)
		}
	}

	for user, u := range users {
		if rate := u.connections.sum(); rate >= churnConnectionsMin {
			found = append(found, Finding{
				Cause: ConnectionChurn, Nodes: u.nodes, severity: rate, key: key{client: identity{user: user}},
				Subject: "the short connections of " + u.connections.first().String(),
				Text: sentence("clients open %.0f connections a second, and send only %.1f requests on each.", rate, u.requests/rate) +
					u.connections.blame("them"),
				Advice: "Create one producer or consumer when the application starts, and use it for all records.",
			})
		}
	}
	return found
}

// topics returns each topic as one of the nodes describes it.
func (a *analysis) topics() map[string]Topic {
	topics := map[string]Topic{}
	for _, n := range a.measured {
		for _, t := range n.Topics {
			topics[t.Name] = t
		}
	}
	return topics
}

// tinyBatchesOf returns the batches of a flow if they are tiny.
func tinyBatchesOf(f Flow) int64 {
	if f.Records >= tinyRecords*f.Batches || f.ProducedBytes >= tinyBytes*f.Batches {
		return 0
	}
	return f.Batches
}

// tinyBatches judges each topic, and then each producer by the other topics, since one may spread its batches over many.
func (a *analysis) tinyBatches() (found []Finding) {
	topics := a.topics()
	named := map[string]bool{}
	nodes := a.withoutPatientProducers()
	for name, t := range sumFlows(nodes, tinyBatchesOf, func(_ *Client, f Flow) string { return f.Topic }) {
		if ratio(t.batches, len(t.nodes)) < tinyBatchesMin {
			continue
		}
		named[name] = true
		found = append(found, Finding{
			Cause: TinyBatches, Nodes: t.nodes, severity: t.batches, key: key{topic: name},
			Subject: "tiny batches in topic " + name,
			Text:    sentence("topic %s gets %s.", name, t.tinyText()) + t.clients.blame("them"),
			Advice:  lingerAdvice(t, topics[name].Partitions),
		})
	}

	elsewhere := func(f Flow) int64 {
		if named[f.Topic] {
			return 0
		}
		return tinyBatchesOf(f)
	}
	for who, t := range sumFlows(nodes, elsewhere, func(c *Client, _ Flow) identity { return c.identity() }) {
		if who.id == Others || ratio(t.batches, len(t.nodes)) < tinyBatchesMin {
			continue
		}
		partitions := 0
		for name := range t.topics {
			partitions += topics[name].Partitions
		}
		found = append(found, Finding{
			Cause: TinyBatches, Nodes: t.nodes, severity: t.batches, key: key{client: who},
			Subject: "the tiny batches of " + who.String(),
			Text:    sentence("over several topics, %s sends %s.", who, t.tinyText()),
			Advice:  lingerAdvice(t, partitions),
		})
	}
	return found
}

// withoutPatientProducers returns the nodes without the clients that a linger would not help: those whose connections send
// seldom, and those that wait for each record or transaction.
func (a *analysis) withoutPatientProducers() (nodes []*Node) {
	for _, n := range a.measured {
		patient := func(c Client) bool {
			produce := c.call("Produce")
			seldom := produce.Requests > 0 && n.rate(produce.Requests) < lingerRequestsMin*float64(c.Open)
			return seldom || a.explained.producers[c.identity()]
		}
		without := *n
		without.Clients = slices.DeleteFunc(slices.Clone(n.Clients), patient)
		nodes = append(nodes, &without)
	}
	return nodes
}

func (t *flowSum) tinyText() string {
	return fmt.Sprintf("%.0f batches a second with only %.1f records and %.0f bytes each, and every batch costs CPU",
		t.batches, t.records/t.batches, t.produced/t.batches)
}

// lingerAdvice aims at lingerRecords in a batch. Each producer fills one for each partition.
func lingerAdvice(t *flowSum, partitions int) string {
	const batchBytes = 128 << 10
	wanted := 1e3 * ratio(lingerRecords*partitions*len(t.clients), t.records)
	linger := min(max(5*math.Ceil(wanted/5), lingerMin), lingerMax)

	common, java := Batching{LingerMs: int(linger), BatchBytes: batchBytes, Partitions: partitions}.Changes(Batching{})
	advice := "Set " + strings.Join(common, " and ") + " in the producers"
	if java != nil {
		advice += ", and in Java also " + strings.Join(java, " and ")
	}
	advice += fmt.Sprintf(". Records then wait up to that long, so first stop waiting for each: a thread that does would send only "+
		"%.0f a second.", 1e3/linger)
	if wanted > lingerMax {
		advice += fmt.Sprintf(" Fewer producers, or fewer partitions than %d, would fill batches sooner.", partitions)
	}
	return advice
}

func (a *analysis) discardedCompression() (found []Finding) {
	topics := a.topics()
	for name, t := range a.flowsByTopic(func(f Flow) int64 { return f.DecodedBytes }) {
		growth := t.decodedStored - t.decoded
		// Any other compression.type decodes only the batches that some clients could not read as they were sent.
		if growth < discardedBytesMin || growth < t.decoded/2 || topics[name].KeepsCompressed {
			continue
		}
		found = append(found, Finding{
			Cause: DiscardedCompression, Nodes: t.nodes, severity: growth, key: key{topic: name},
			Subject: "discarded compression in topic " + name,
			Text: sentence("topic %s gets %s of compressed batches, which it stores and replicates decompressed, as %s.",
				name, byteRate(t.decoded), byteRate(t.decodedStored)) + t.clients.blame("them"),
			Advice:   "Set compression.type=producer, which keeps the producers' compression. " + CodecWarning + a.consumersOf(name),
			Commands: command("topic", "alter", "--topic", name, "--config", "compression.type=producer"),
		})
	}
	return found
}

// consumersOf returns a sentence, after a space, that names the clients which have read a topic. It is empty if none has.
func (a *analysis) consumersOf(topic string) string {
	fetched := func(f Flow) int64 {
		if f.Topic != topic {
			return 0
		}
		return f.FetchedBytes
	}
	var names []string
	for who := range rank(a.measured, fetched) {
		names = append(names, who.String())
	}
	if len(names) == 0 {
		return ""
	}

	slices.Sort(names)
	return " It is being read by " + listSome(names) + "."
}
