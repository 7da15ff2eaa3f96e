package doctor

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/node"
	"millrace/node/membership"
	"millrace/node/rpc"
)

const querySetup rpc.Query[struct{}, setup] = "doctor.setup"

// setup holds the settings of one node that matter to a cluster.
type setup struct {
	Advertised                []string // Advertised hosts.
	Peers                     []string
	ReplicationFactor, MinISR int    // Defaults for new topics.
	WeakTopics                int    // Topics with three or more replicas and min.insync.replicas=1.
	WeakTopic                 string // One of those topics.
	LacksSecret               bool   // The node is secured but has no cluster secret.
	HasPreviousSecret         bool
	PlainReplication          bool
	CompressReplication       bool
	Rack                      string
	Unprotected               map[int32]string // See node.Node.Unprotected.
}

func setupOf(b *config.Broker, settings *config.Resolver, nodes int) setup {
	s := setup{ReplicationFactor: min(3, nodes), LacksSecret: membership.LacksSecret(b)}
	s.HasPreviousSecret = b.Cluster.PreviousSecretFile != ""
	s.PlainReplication = b.Cluster.PlainReplication
	s.CompressReplication = b.Cluster.CompressReplication
	s.Rack = b.Rack
	if b.ReplicationFactorSet {
		s.ReplicationFactor = int(b.DefaultReplicationFactor)
	}
	s.MinISR = cluster.MinISR(settings.Topic(nil).MinInsyncReplicas).For(s.ReplicationFactor)
	for _, l := range b.Listeners {
		s.Advertised = append(s.Advertised, l.AdvertisedHost)
	}
	return s
}

// AnswerPeers registers the query by which a doctor that has the cluster secret reads this node's effective settings.
func AnswerPeers(n *node.Node) {
	querySetup.Answer(n.RPC, func(context.Context, struct{}) (setup, error) {
		image := n.Image()
		s := setupOf(n.Config, n.Settings(), len(image.Brokers()))
		s.MinISR = image.MinISR(&cluster.Topic{}).For(s.ReplicationFactor)
		s.Unprotected = n.Unprotected()
		for _, m := range n.Raft.Members() {
			s.Peers = append(s.Peers, m.Address)
		}
		for t := range image.Topics {
			if !node.IsInternal(t) && t.Partitions[0].ReplicationFactor() >= 3 && n.MinISR(t) < 2 {
				s.WeakTopics, s.WeakTopic = s.WeakTopics+1, cmp.Or(s.WeakTopic, t.Name)
			}
		}
		return s, nil
	})
}

// advertised checks the advertised hosts of one node. spread reports whether any peer address is not a loopback address.
func (s *setup) advertised(who string, spread bool) Finding {
	f := Finding{Check: "advertised host of " + who, Level: OK, Found: cmp.Or(strings.Join(s.Advertised, ", "), "that of its peer address")}
	if slices.ContainsFunc(s.Advertised, func(host string) bool { return !config.IsLoopback(host) }) {
		return f
	}
	f.Level, f.Says = Note, "loopback: clients on other hosts cannot reach the partitions that it leads"
	f.Repair = "serve with --listen 0.0.0.0:9092, and --advertise HOST:9092 if clients and peers use different names; " +
		"keep any protocol prefix, such as SASL_SSL://, on both"
	if spread {
		f.Level = Serious
	}
	return f
}

func (s *setup) durability() Finding {
	found := fmt.Sprintf("%d by default, with replication factor %d", s.MinISR, s.ReplicationFactor)
	f := Finding{Check: "min.insync.replicas", Level: OK, Found: found}
	switch {
	case s.ReplicationFactor >= 3 && s.MinISR < 2:
		f.Repair = "set min.insync.replicas=2 on every node"
	case s.WeakTopics > 0:
		f.Found = fmt.Sprintf("1 for topics with three replicas or more: %s (%d in all)", s.WeakTopic, s.WeakTopics)
		f.Repair = "millrace config set topic " + s.WeakTopic + " min.insync.replicas=2"
	default:
		return f
	}
	f.Level, f.Says = Warning, "when the followers fall out of sync, acks=all is acknowledged with one copy, which is lost with its disk"
	return f
}

// compression reports what keeps compressed replication from working, if any node asks for it.
func compression(nodes []*setup) []Finding {
	if !slices.ContainsFunc(nodes, func(s *setup) bool { return s.CompressReplication }) {
		return nil
	}

	f := Finding{Check: "compression of replication", Level: Note}
	switch {
	case slices.ContainsFunc(nodes, func(s *setup) bool { return !s.CompressReplication }):
		f.Found = "set on only some nodes"
		f.Says = "a link is compressed only if both of its nodes have the setting"
		f.Repair = "restart the others with " + config.ReplicationCompression + "=zstd"
	case slices.ContainsFunc(nodes, func(s *setup) bool { return s.Rack == "" }):
		f.Found = "set on a node without a rack"
		f.Says = "only links between two racks are compressed"
		f.Repair = "set broker.rack to the zone of each node"
	case len(nodes) > 1 && !slices.ContainsFunc(nodes, func(s *setup) bool { return s.Rack != nodes[0].Rack }):
		f.Found = "set on nodes of one rack"
		f.Says = "only links between two racks are compressed"
		f.Repair = "set broker.rack to the zone of each node"
	default:
		f.Level = OK
		f.Found = "zstd between racks"
	}
	return []Finding{f}
}

// security reports the known ways to bypass the cluster's authentication and ACLs.
func security(nodes []*setup) (found []Finding) {
	if slices.ContainsFunc(nodes, func(s *setup) bool { return s.LacksSecret }) {
		found = append(found, Finding{Check: "cluster secret", Level: Warning, Found: "none, although clients need logins or ACLs",
			Says: "any process of the broker's user can act as a node, " +
				"and so can a local user who binds the peer port of a node that is down",
			Repair: "run `millrace cluster secret FILE`, and start every node with --cluster-secret FILE"})
	}
	if slices.ContainsFunc(nodes, func(s *setup) bool { return s.HasPreviousSecret }) {
		found = append(found, Finding{Check: "previous cluster secret", Level: Warning, Found: "still accepted",
			Says:   "whoever has it can act as a node",
			Repair: "once all nodes have the new secret, restart each without millrace.cluster.previous.secret.file"})
	}
	if slices.ContainsFunc(nodes, func(s *setup) bool { return s.PlainReplication }) {
		found = append(found, Finding{Check: "encryption of replication", Level: Warning, Found: "off between the nodes that allow it",
			Says:   "whoever is on the network between them can read and forge records, regardless of ACLs",
			Repair: "unless that network is trusted or encrypted, restart each node without " + config.ReplicationEncryption + "=false"})
	}
	gaps := map[int32]string{}
	for _, s := range nodes {
		maps.Copy(gaps, s.Unprotected)
	}
	for _, id := range slices.Sorted(maps.Keys(gaps)) {
		found = append(found, Finding{Check: fmt.Sprint("security of node ", id), Level: Serious, Found: "lacks " + gaps[id],
			Says:   "the cluster is only partly secured: clients of this node bypass its security",
			Repair: "restart it with the secured settings"})
	}
	return found
}
