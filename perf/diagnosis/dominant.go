package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
)

const (
	// Up to dominantMax senders dominate a node if they have dominantShareMin of its bytes or requests, and each sends dominantFactor
	// times as much as the next one.
	dominantMax, dominantShareMin, dominantFactor = 5, 0.5, 3
	// They must also cause the saturation. The processing time of producers is at least dominantWorkMin of Node.costlySeconds, and that
	// of any senders dominantCPUMin of the broker's CPU time, of which the network and replication take most.
	dominantWorkMin, dominantCPUMin = 0.25, 0.05
)

// sender is what one client has sent to one node. Applications that share a library's default id count separately, by topic.
type sender struct {
	key     key
	client  *Client
	amount  int64   // In bytes or requests.
	seconds float64 // The processing time.
}

func (s sender) perConnection() float64 { return ratio(s.amount, max(s.client.Open, 1)) }

// byteSenders returns a node's producers with their bytes.
func (n *Node) byteSenders() (senders []sender) {
	for i := range n.Clients {
		c := &n.Clients[i]
		amounts := map[key]int64{}
		for _, f := range c.Flows {
			k := key{client: c.identity()}
			if defaultClientIDs.MatchString(c.ID) {
				k.topic = f.Topic
			}
			amounts[k] += f.ProducedBytes
		}
		for k, bytes := range amounts {
			senders = append(senders, sender{k, c, bytes, c.call("Produce").Seconds * ratio(bytes, c.producedBytes())})
		}
	}
	return senders
}

// requestSenders returns a node's clients with their requests. Fetches are left out, since a consumer only follows the producers.
func (n *Node) requestSenders() (senders []sender) {
	for i := range n.Clients {
		s := sender{key: key{client: n.Clients[i].identity()}, client: &n.Clients[i]}
		for _, call := range s.client.Calls {
			if !call.fetches() {
				s.amount += call.Requests
				s.seconds += call.Seconds
			}
		}
		senders = append(senders, s)
	}
	return senders
}

func (c *Client) producedBytes() (bytes int64) {
	for _, f := range c.Flows {
		bytes += f.ProducedBytes
	}
	return bytes
}

// costlySeconds returns the processing time of what can saturate a node besides the bytes of producers: fetches, and requests at a
// high rate. The time of other requests is mostly a wait for the saturated node.
func (n *Node) costlySeconds() (seconds float64) {
	for _, c := range n.Clients {
		for _, call := range c.Calls {
			if call.fetches() || n.rate(call.Requests) >= floodRequestsMin {
				seconds += call.Seconds
			}
		}
	}
	return seconds
}

func (c Call) fetches() bool { return c.API == "Fetch" || c.API == "ShareFetch" }

// largestFirst sorts senders, and drops those that have sent nothing.
func largestFirst(senders []sender) []sender {
	senders = slices.DeleteFunc(senders, func(s sender) bool { return s.amount == 0 })
	slices.SortFunc(senders, func(x, y sender) int { return cmp.Or(cmp.Compare(y.amount, x.amount), x.key.compare(y.key)) })
	return senders
}

// dominant returns the few senders of a node that stand far above the others, if together they have secondsMin of processing time,
// and the amount of all its senders.
func (a *analysis) dominant(n *Node, sendersOf func(*Node) []sender, secondsMin float64) (few []sender, total int64) {
	senders := largestFirst(sendersOf(n))
	for _, s := range senders {
		total += s.amount
	}

	// A node's only sender is compared with the largest other one in the cluster, which may need the node as a follower.
	if len(senders) == 1 {
		var others []sender
		for _, other := range a.measured {
			others = append(others, slices.DeleteFunc(sendersOf(other), func(s sender) bool { return s.key == senders[0].key })...)
		}
		if others = largestFirst(others); len(others) > 0 {
			senders = append(senders, others[0])
		}
	}

	var amount int64
	var seconds float64
	for i := 1; i < len(senders) && i <= dominantMax && senders[i-1].client.ID != Others; i++ {
		last, next := senders[i-1], senders[i]
		amount += last.amount
		seconds += last.seconds

		// Many equal producers may share a client id.
		apart := last.amount >= dominantFactor*next.amount && last.perConnection() >= dominantFactor*next.perConnection()
		costly := seconds >= max(secondsMin, dominantCPUMin*n.CPU.ProcessSeconds)
		if apart && costly && ratio(amount, total) >= dominantShareMin {
			return senders[:i], total
		}
	}
	return nil, total
}

// dominance is one sender's part in the nodes that it dominates, in rates.
type dominance struct {
	nodes       []int32
	inRequests  bool // It is measured in requests, and not in bytes.
	rate, total float64
	topics      map[string]float64 // Produced bytes.

	// These describe the node on which its rate is highest, since each node enforces a quota separately.
	peakRate float64
	peakNode *Node
	peak     sender
}

// saturatedByClients judges by CPUs and loops, and not by queues, because the requests that a node cannot take wait in their sockets.
func (a *analysis) saturatedByClients(n *Node) bool {
	if a.has(n.ID, OtherProcesses) { // The clients themselves may be among them.
		_, brokers := a.brokersBeside(n)
		return brokers >= othersMin
	}
	return a.has(n.ID, CPUThrottled, SaturatedCPU, SaturatedLoop, SaturatedConnection)
}

// dominantClients finds the clients that take a saturated node from the others.
func (a *analysis) dominantClients() (found []Finding) {
	all := map[key]*dominance{}
	for _, n := range a.measured {
		if !a.saturatedByClients(n) {
			continue
		}
		few, total := a.dominant(n, (*Node).byteSenders, dominantWorkMin*n.costlySeconds())
		inRequests := few == nil
		if inRequests {
			few, total = a.dominant(n, (*Node).requestSenders, floodDominant*processing([]*Node{n}).sum()*n.Seconds)
			few = slices.DeleteFunc(few, func(s sender) bool { return n.rate(s.amount) < floodRequestsMin })
		}

		for _, s := range few {
			if all[s.key] == nil {
				all[s.key] = &dominance{inRequests: inRequests, topics: map[string]float64{}}
			}
			if d := all[s.key]; d.inRequests == inRequests {
				d.add(n, s, total)
			}
		}
	}

	for k, d := range all {
		found = append(found, a.dominantClient(k, d))
	}
	return found
}

func (d *dominance) add(n *Node, s sender, total int64) {
	d.nodes = append(d.nodes, n.ID)
	d.rate += n.rate(s.amount)
	d.total += n.rate(total)
	for _, f := range s.client.Flows {
		if f.ProducedBytes > 0 && (s.key.topic == "" || s.key.topic == f.Topic) {
			d.topics[f.Topic] += n.rate(f.ProducedBytes)
		}
	}
	if n.rate(s.amount) > d.peakRate {
		d.peakRate = n.rate(s.amount)
		d.peakNode = n
		d.peak = s
	}
}

func (a *analysis) dominantClient(k key, d *dominance) Finding {
	what, rate := "bytes", byteRate(d.rate)
	if d.inRequests {
		what, rate = "requests", fmt.Sprintf("%.0f a second", d.rate)
	}
	fraction := ratio(d.rate, d.total)
	f := Finding{
		Cause: DominantClient, Nodes: d.nodes, severity: fraction, key: k,
		Subject: fmt.Sprintf("the %s of %s (%s)", what, k.client, percent(fraction)),
		Text:    sentence("%s sends %s of the %s that saturate %s: %s", k.client, percent(fraction), what, a.name(d.nodes...), rate),
		Advice:  "Unless it needs that rate, give it a quota, which leaves room for the other clients. Each node enforces it separately.",
	}
	if len(d.topics) > 0 {
		f.Text += ", mainly to topic " + byRate(d.topics)[0]
	}
	f.Text += "."
	return a.withQuota(f, k, d)
}

// outrunningClients names the largest producer of each topic whose followers fall behind, unless it has a finding already.
func (a *analysis) outrunningClients() (found []Finding) {
	named := map[key]bool{}
	for _, f := range a.dominantClients() {
		named[f.key] = true
	}

	for _, n := range a.measured {
		for _, topic := range n.Outrun {
			senders := largestFirst(n.sendersTo(topic))
			if len(senders) == 0 || named[senders[0].key] {
				continue
			}
			s := senders[0]
			named[s.key] = true
			f := Finding{
				Cause: DominantClient, Nodes: []int32{n.ID}, severity: 1, key: s.key,
				Subject: fmt.Sprintf("%s, which outruns the followers of topic %s", s.key.client, topic),
				Text: sentence("%s sends %s to topic %s on %s, whose followers fall behind. Its consumers lag, it grows beyond "+
					"retention.bytes, and a failure of the leader loses what was acknowledged with acks=1.",
					s.key.client, byteRate(n.rate(s.amount)), topic, a.name(n.ID)),
				Advice: "Let it use acks=all, or give it a quota. This one halves its rate: repeat that until the followers catch up.",
			}
			found = append(found, a.withQuota(f, s.key, &dominance{peakNode: n, peak: s}))
		}
	}
	return found
}

// sendersTo returns a node's producers with their bytes to one topic.
func (n *Node) sendersTo(topic string) (senders []sender) {
	for _, s := range n.byteSenders() {
		i := slices.IndexFunc(s.client.Flows, func(f Flow) bool { return f.Topic == topic })
		if i >= 0 && (s.key.topic == "" || s.key.topic == topic) {
			s.amount = s.client.Flows[i].ProducedBytes
			senders = append(senders, s)
		}
	}
	return senders
}

// withQuota completes a finding about a sender by where it is, and by the command that limits it.
func (a *analysis) withQuota(f Finding, k key, d *dominance) Finding {
	if k.topic != "" && a.producesElsewhere(k) {
		f.Advice = "Unless it needs that rate, give it a client.id of its own and then a quota. Other producers have the same id now, " +
			"and would share that quota."
		return f
	}
	if c := d.peak.client; c.Address != "" {
		f.Text += fmt.Sprintf(" It has %s to %s, the newest from %s.", plural(c.Open, "connection"), a.name(d.peakNode.ID), c.Address)
	}
	if defaultClientIDs.MatchString(k.client.id) {
		f.Advice += " All applications of that user without a client.id of their own would share it."
	}
	f.Commands = a.quotaCommand(k.client, d.halvingQuota())
	return f
}

// producesElsewhere reports whether a key's client also writes to another topic than the key's.
func (a *analysis) producesElsewhere(k key) bool {
	elsewhere := func(f Flow) int64 {
		if f.Topic == k.topic {
			return 0
		}
		return f.ProducedBytes
	}
	return rank(a.measured, elsewhere)[k.client] > 0
}

// halvingQuota returns the setting that would about halve a sender's rate.
func (d *dominance) halvingQuota() string {
	n, s := d.peakNode, d.peak
	if !d.inRequests || 2*s.client.call("Produce").Requests >= s.amount {
		return fmt.Sprintf("producer_byte_rate=%.0fKB", max(n.rate(s.client.producedBytes())/2e3, 1))
	}
	// This quota counts only the time in the handlers, which is about half of what a request costs.
	return fmt.Sprintf("request_percentage=%.0f", max(100*ratio(min(s.seconds, n.CPU.ProcessSeconds), n.Seconds)/4, 1))
}
