package admin

import (
	"crypto/rand"
	"encoding/json"
	"net/http"
	"slices"
	"time"

	"millrace/access/acl"
	"millrace/internal/escape"
	"millrace/internal/sleep"
	"millrace/meta/cluster"
	"millrace/perf/diagnosis"
)

const (
	// diagnosesMax limits the diagnoses that one endpoint runs at once.
	diagnosesMax = 4
	// sampleTimeout is how long a node has for opening or closing a window. The node that matters most is overloaded.
	sampleTimeout = 3 * time.Second
	// startingSeconds is the time after its start in which a node may not have joined yet.
	startingSeconds = 10
)

// Diagnosis is the response of /api/diagnosis.
type Diagnosis struct {
	diagnosis.Report
	Sample diagnosis.Sample `json:"sample"`
}

func (s *Server) serveDiagnosis(w http.ResponseWriter, r *request) {
	body, err := s.diagnose(r)
	reply(w, body, err)
}

func (s *Server) diagnose(r *request) ([]byte, error) {
	p, err := (&endpoint{parameters: []string{"seconds", "sample"}}).parse(r)
	if err != nil {
		return nil, err
	}
	window := windowQuery{Token: rand.Text(), Seconds: p.number("seconds", 5, 1, diagnosis.WindowSecondsMax)}
	detail := p.choice("sample", "all", "nodes")
	if p.fault != nil {
		return nil, p.fault
	}

	if r.session.Restricted() {
		endTurn, err := s.diagnosisTurns.take(r.Context(), r.session.User())
		if err != nil {
			return nil, err
		}
		defer endTurn()
	}
	defer s.diagnoses.Add(-1)
	if s.diagnoses.Add(1) > diagnosesMax {
		return nil, refusef(http.StatusTooManyRequests, "%d diagnoses are already in progress: try again", diagnosesMax)
	}

	sample, err := s.watch(r, p.caller, window)
	if err != nil {
		return nil, err
	}
	for i := range sample.Nodes {
		p.redact(&sample.Nodes[i])
	}
	report := diagnosis.Diagnose(sample)
	if detail == "nodes" {
		sample.Groups = nil
		for i := range sample.Nodes {
			sample.Nodes[i].Clients, sample.Nodes[i].Topics = nil, nil
		}
	}
	return json.Marshal(Diagnosis{report, sample})
}

// watch samples the cluster. While it waits it holds no request slot, and so delays neither the page nor a shutdown.
func (s *Server) watch(r *request, c caller, window windowQuery) (sample diagnosis.Sample, err error) {
	v, free, err := s.place(r)
	if err != nil {
		return sample, err
	}
	began, before := time.Now(), v.Image()
	opened := surveyWithin(sampleTimeout, v, queryOpenWindow, v.openWindow, window)
	free()

	var refusal error
	for id, hadRoom := range opened {
		if !hadRoom {
			refusal = refusef(http.StatusTooManyRequests, "node %d takes part in %d diagnoses already: try again", id, windowsMax)
		}
	}
	if refusal == nil {
		// If the client leaves, the windows are closed early. A node that opened late still gets half of the time.
		sleep.For(r.Context(), max(window.length()-time.Since(began), window.length()/2))
	}

	s.asks <- struct{}{}
	defer func() { <-s.asks }()
	if _, err := s.shown(); err != nil {
		return sample, err
	}

	sample = v.gatherSample(window, before)
	sample.Groups, sample.GroupsMissing = v.groupSamples(c, sample.Seconds)
	sample.Transactions = v.transactionSamples(c)
	sample.Health = v.clusterState().Findings
	return sample, refusal
}

// gatherSample closes a window on all nodes. before is the cluster state at its beginning.
func (v *view) gatherSample(window windowQuery, before *cluster.Image) diagnosis.Sample {
	closed := surveyWithin(sampleTimeout, v, queryCloseWindow, v.closeWindow, window)

	image := v.Image()
	sample := diagnosis.Sample{Seconds: float64(window.Seconds)}
	for _, b := range image.Brokers() {
		n, answered := closed[b.NodeID]
		n.ID = b.NodeID

		switch old := before.Broker(n.ID); {
		case n.State == diagnosis.Measured:
		case b.Stopped:
			n.State = diagnosis.Stopped
		case old == nil, old.Epoch != b.Epoch, answered && n.UptimeSeconds < sample.Seconds+startingSeconds:
			n.State = diagnosis.Restarted
		case b.Fenced:
			n.State = diagnosis.Down
		default:
			n.State = diagnosis.Silent
		}
		sample.Nodes = append(sample.Nodes, n)
	}
	countRoles(image, sample.Nodes)
	return sample
}

// countRoles counts the partitions that each node leads, should lead, and lags in.
func countRoles(image *cluster.Image, nodes []diagnosis.Node) {
	byID := map[int32]*diagnosis.Node{}
	for i := range nodes {
		byID[nodes[i].ID] = &nodes[i]
		nodes[i].Maintenance = image.InMaintenance(nodes[i].ID)
	}
	for t := range image.Topics {
		for i := range t.Partitions {
			for _, id := range t.Partitions[i].Replicas {
				if n := byID[id]; n != nil {
					countRole(n, &t.Partitions[i])
				}
			}
		}
	}
}

func countRole(n *diagnosis.Node, p *cluster.Partition) {
	if p.Leader == n.ID {
		n.Leaders++
	}
	if p.Replicas[0] == n.ID {
		n.PreferredLeaders++
	}
	if !slices.Contains(p.ISR, n.ID) {
		n.OutOfSync++
		if p.Incoming(n.ID) {
			n.Incoming++
		}
	}
}

// redact removes what the caller may not see. It runs before the rules, so that no sentence can give it away.
func (c caller) redact(n *diagnosis.Node) {
	rights := c.session.Rights()
	hide := func(topic *string) {
		if !c.sees(acl.Topic, *topic) {
			*topic = diagnosis.Others
		}
	}

	n.Space = c.redactDisks(n.Space)
	for i := range n.Topics {
		t := &n.Topics[i]
		if !rights.Allows(acl.DescribeConfigs, acl.Topic, t.Name) {
			t.FlushMessages = 0
			t.KeepsCompressed = false
		}
		hide(&t.Name)
	}

	n.Outrun = slices.DeleteFunc(n.Outrun, func(topic string) bool { return !c.sees(acl.Topic, topic) })
	for i := range n.Rejoins {
		if r := &n.Rejoins[i]; !c.sees(acl.Group, escape.ParseID(r.Group)) {
			r.Group = diagnosis.Others
		}
	}

	seesQuotas := rights.Allows(acl.DescribeConfigs, acl.Cluster, acl.ClusterName)
	for j, client := range n.Clients {
		if !seesQuotas {
			n.Clients[j].Quotas = nil
		}
		for i := range client.Flows {
			hide(&client.Flows[i].Topic)
		}
		for i := range client.Refusals {
			if r := &client.Refusals[i]; r.Topic != "" && !c.sees(acl.Topic, escape.ParseID(r.Topic)) {
				r.Topic = diagnosis.Others
			}
		}
		for i, t := range client.Throttles {
			if !seesQuotas {
				client.Throttles[i] = diagnosis.Throttle{Quota: t.Quota, Seconds: t.Seconds, Changed: t.Changed}
			}
		}
	}
}
