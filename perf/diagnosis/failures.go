package diagnosis

import (
	"fmt"
	"slices"
	"strings"
)

// refusalsMin keeps a single attempt from counting. Clients retry at least once a second.
const refusalsMin = 2

// refusalCause is what lies behind an error code.
type refusalCause struct {
	advice     string
	conditions []ConditionKind // Those that explain it, if they hold.
}

// refusalCauses has the errors that are no part of a client's routine, unlike those of an election or a rebalance.
var refusalCauses = map[string]refusalCause{
	"KAFKA_STORAGE_ERROR": {"A disk is full, failed or damaged: see `millrace cluster status`.",
		[]ConditionKind{DiskFull, NodeFault, Damaged, RecordsLost}},
	"NOT_ENOUGH_REPLICAS":              tooFewReplicas,
	"NOT_ENOUGH_REPLICAS_AFTER_APPEND": tooFewReplicas,
	"REQUEST_TIMED_OUT": {"A follower, a disk or the controller did not answer in time.",
		[]ConditionKind{NoController, NodeFault, DiskFull}},
	"CORRUPT_MESSAGE": {"Records have a wrong checksum, or a compacted topic got some without a key.",
		[]ConditionKind{Damaged, RecordsLost}},
	"MESSAGE_TOO_LARGE":          tooLarge,
	"RECORD_LIST_TOO_LARGE":      tooLarge,
	"INVALID_RECORD":             {advice: "The topic does not accept these records. The producer's error says why."},
	"INVALID_TIMESTAMP":          {advice: "Correct the producer's clock, or the topic's message.timestamp.after.max.ms and before.max.ms."},
	"INVALID_TOPIC_EXCEPTION":    {advice: "Correct the name of the topic in the client."},
	"UNKNOWN_TOPIC_OR_PARTITION": {advice: "Create the topic, or correct its name in the client."},
	"POLICY_VIOLATION":           {advice: "A limit or a mirror of the cluster forbids it. The client's error says which."},
	"UNKNOWN_SERVER_ERROR":       {advice: "See the broker's log."},

	"SASL_AUTHENTICATION_FAILED":            {advice: "Correct the client's user or password. The audit log has the reason."},
	"UNSUPPORTED_SASL_MECHANISM":            {advice: "Set the client's sasl.mechanism to one of the listener's sasl.enabled.mechanisms."},
	"TOPIC_AUTHORIZATION_FAILED":            notAuthorized,
	"GROUP_AUTHORIZATION_FAILED":            notAuthorized,
	"CLUSTER_AUTHORIZATION_FAILED":          notAuthorized,
	"TRANSACTIONAL_ID_AUTHORIZATION_FAILED": notAuthorized,

	"PRODUCER_FENCED":             sharedID,
	"FENCED_INSTANCE_ID":          sharedID,
	"GROUP_MAX_SIZE_REACHED":      {advice: "Run fewer members, or raise group.max.size or group.consumer.max.size."},
	"INCONSISTENT_GROUP_PROTOCOL": {advice: "Give all members of the group a partition.assignment.strategy in common."},
	"INVALID_SESSION_TIMEOUT":     {advice: "Keep session.timeout.ms between group.min.session.timeout.ms and group.max.session.timeout.ms."},
	"INVALID_TRANSACTION_TIMEOUT": {advice: "Keep transaction.timeout.ms within the broker's transaction.max.timeout.ms."},
}

var (
	tooFewReplicas = refusalCause{"Fewer replicas are in sync than the topic's min.insync.replicas: see `millrace cluster status`.",
		[]ConditionKind{NodeDown, NodeFault, DiskFull, UnderMinISR}}
	tooLarge      = refusalCause{advice: "Send smaller records or batches, or raise the topic's max.message.bytes."}
	notAuthorized = refusalCause{advice: "The audit log names the resource and the operation. " +
		"If the client should have that right, grant it with `millrace acl allow`."}
	sharedID = refusalCause{advice: "Give each instance of the application a transactional.id or group.instance.id of its own."}
)

// refusals finds the clients whose requests fail, by error. Those that only ask for a missing topic may be waiting for it on purpose.
func (a *analysis) refusals() (found, missingTopics []Finding) {
	type refused struct {
		nodes    []int32
		clients  ranking
		count    int64
		examples map[string]float64 // Rates, by Refusal.example.
	}
	byError := map[key]*refused{}
	for _, n := range a.measured {
		for _, c := range n.Clients {
			for _, r := range c.Refusals {
				if _, serious := refusalCauses[r.Error]; !serious {
					continue
				}
				k := key{api: r.API, code: r.Error}
				if byError[k] == nil {
					byError[k] = &refused{clients: ranking{}, examples: map[string]float64{}}
				}
				sum := byError[k]
				sum.nodes = including(sum.nodes, n.ID)
				sum.clients[c.identity()] += n.rate(r.Requests)
				sum.count += r.Requests
				if example := r.example(); example != "" {
					sum.examples[example] += n.rate(r.Requests)
				}
			}
		}
	}

	for k, sum := range byError {
		if sum.count < refusalsMin {
			continue
		}
		f := Finding{
			Cause: Refused, Nodes: sum.nodes, severity: sum.clients.sum(), key: k,
			Subject: fmt.Sprintf("%s requests of %s get %s", k.api, sum.clients.first(), k.code),
			Text: sentence("%.1f %s requests a second fail with %s on %s.", sum.clients.sum(), k.api, k.code, a.name(sum.nodes...)) +
				sum.clients.blame("them") + latest(sum.examples),
			Advice: refusalCauses[k.code].advice,
		}
		if k.api == "Produce" {
			f.priority = 1 // Writes matter more than any number of other requests.
		}
		a.explain(&f, refusalCauses[k.code].conditions...)
		if k == (key{api: "Metadata", code: "UNKNOWN_TOPIC_OR_PARTITION"}) {
			missingTopics = append(missingTopics, f)
		} else {
			found = append(found, f)
		}
	}
	return found, missingTopics
}

// example returns a phrase for the latest of the refused requests, or "" if nothing is known of it.
func (r Refusal) example() string {
	switch {
	case r.Topic != "" && r.Topic != Others:
		return `for topic "` + r.Topic + `"`
	case r.Address != "" && r.User != "":
		return "for user " + r.User + " from " + r.Address
	case r.Address != "":
		return "for no known user from " + r.Address
	}
	return ""
}

// latest returns a sentence, after a space, with the most frequent examples. It is empty without any.
func latest(examples map[string]float64) string {
	if len(examples) == 0 {
		return ""
	}
	return " The latest were " + listSome(byRate(examples)) + "."
}

// explain replaces a finding's advice by the conditions of some kinds, in that order, if there are any.
func (a *analysis) explain(f *Finding, kinds ...ConditionKind) {
	const namedMax = 3
	var texts []string
	for _, kind := range kinds {
		for i, c := range a.sample.Health {
			if c.Kind == kind && len(texts) < namedMax {
				texts = append(texts, c.Text)
				f.BlocksRestart = f.BlocksRestart || c.BlocksRestart
				a.explained.conditions[i] = true
			}
		}
	}
	if texts != nil {
		f.Advice = strings.Join(texts, " ")
	}
}

// blockedWrites finds what keeps clients from writing, even if they send nothing. A producer does not try a partition without a leader.
func (a *analysis) blockedWrites() (found []Finding) {
	ranks := []ConditionKind{DiskFull, UnderMinISR, Offline, NoController}
	for i, c := range a.sample.Health {
		rank := slices.Index(ranks, c.Kind)
		if rank < 0 || a.explained.conditions[i] {
			continue
		}

		a.explained.conditions[i] = true
		text := sentence("%s.", c.Subject)
		f := Finding{
			Cause: Unavailable, Nodes: c.Nodes, priority: rank, BlocksRestart: c.BlocksRestart,
			Subject: c.Subject, Text: text, Advice: strings.TrimPrefix(c.Text, text+" "),
		}
		if c.Kind == UnderMinISR || c.Kind == Offline {
			a.explain(&f, NodeDown, NodeFault)
		}
		found = append(found, f)
	}
	return found
}

// noteHealth mentions the faults that no finding has. Notes about the nodes cover those that are down or catching up.
func (a *analysis) noteHealth() {
	for i, c := range a.sample.Health {
		covered := slices.Contains([]ConditionKind{NodeDown, UnderReplicated, DiskFilling, DiskFullSoon, CompressionLags, TooFewRacks}, c.Kind)
		if !covered && !a.explained.conditions[i] {
			a.note("%s", c.Text)
		}
	}
}

// refusedConnections finds the nodes that close new connections at once.
func (a *analysis) refusedConnections() (found []Finding) {
	for _, n := range a.measured {
		add := func(count int64, setting, advice string) {
			if count >= refusalsMin {
				found = append(found, Finding{
					Cause: ConnectionLimit, Nodes: []int32{n.ID}, severity: n.rate(count),
					Subject: fmt.Sprintf("%s refuses connections because of %s", a.name(n.ID), setting),
					Text: sentence("%s refuses %.1f connections a second because of %s, and has %d open.",
						a.name(n.ID), n.rate(count), setting, n.Admission.Open) + n.connectionHolders().blame("those that have sent a request"),
					Advice: advice,
				})
			}
		}

		const leak = "An application that makes clients and does not close them must keep one instead. "
		add(n.Admission.RefusedTotal, "max.connections", fmt.Sprintf(leak+
			"If the connections are needed, set max.connections=%d on the brokers, within their limit of open files.", 2*n.Admission.Limit))
		add(n.Admission.RefusedPerAddress, "max.connections.per.ip", leak+
			"If the connections are needed, name that address in max.connections.per.ip.overrides.")
		add(n.Admission.RefusedRate, "a connection_creation_rate quota", "Let clients keep their connections, or raise that quota.")
	}
	return found
}

func (n *Node) connectionHolders() ranking {
	holders := ranking{}
	for _, c := range n.Clients {
		if c.Open > 0 {
			holders[c.identity()] = float64(c.Open)
		}
	}
	return holders
}
