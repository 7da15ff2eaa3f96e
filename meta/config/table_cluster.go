package config

import (
	"errors"
	"math"
)

// Names of the cluster's settings that are used in several places.
const (
	bootstrapServers   = "controller.quorum.bootstrap.servers"
	quorumVoters       = "controller.quorum.voters"
	peerListen         = "millrace.cluster.listen"
	previousSecretFile = "millrace.cluster.previous.secret.file"
	heartbeatInterval  = "broker.heartbeat.interval.ms"
	sessionTimeout     = "broker.session.timeout.ms"
)

// ReplicationEncryption is the setting that lets records travel between nodes without TLS.
const ReplicationEncryption = "millrace.replication.encryption"

// ReplicationCompression is the setting that compresses replication between racks.
const ReplicationCompression = "millrace.replication.compression"

const rackAwareSelector = "org.apache.kafka.common.replica.RackAwareReplicaSelector"

// brokerCluster lists the settings of cluster nodes. The durations have no Check because a standalone broker accepts any number
// for them; brokerParser.cluster validates them.
func brokerCluster() []*Definition {
	addresses := func(v Parsed) error {
		_, err := ParsePeerAddresses(v.Text)
		return err
	}
	listen := func(v Parsed) error {
		_, _, err := splitHostPort(v.Text)
		return err
	}
	voters := func(v Parsed) error {
		if v.Number != 3 && v.Number != 5 {
			return errors.New("value must be 3 or 5")
		}
		return nil
	}
	selector, selectorValid := oneOf(rackAwareSelector)
	codec, codecValid := oneOf("none", "zstd")
	return []*Definition{
		{Name: bootstrapServers, Type: List, Importance: High, Check: addresses, Valid: "HOST:PORT,...",
			Doc: "The peer addresses of the cluster to create or join (--cluster). The port defaults to 9093. " +
				"A new cluster is created once all listed nodes are up and have the same list; " +
				"after that, the members are stored in the data directory."},
		{Name: quorumVoters, Type: List, Check: addresses, Valid: "ID@HOST:PORT,...",
			Doc: "Additional addresses for " + bootstrapServers + ". The cluster chooses its voters itself: " +
				"five if five or more are listed."},
		{Name: controllerListeners, Type: List, Null: true,
			Doc: "The name of the listener that cluster nodes use to reach each other, if it is not named PEER. " +
				"It does not serve clients, and a standalone broker does not open it."},
		{Name: processRoles, Type: List, Null: true,
			Doc: "Marks the settings as those of a KRaft node, which are read as docs/migration.md describes. " +
				"Every node is both broker and controller."},
		{Name: peerListen, Type: String, Null: true, Importance: High, Check: listen, Valid: "HOST:PORT",
			Doc: "The address to listen on for the other nodes of the cluster (--peer-listen). " +
				"Equivalent to an entry named PEER in listeners."},
		{Name: secretFile, Type: String, Null: true, Importance: High,
			Doc: "The file with the secret that all nodes of the cluster share (--cluster-secret). " +
				"'millrace cluster secret FILE' creates one. Required unless every peer address is loopback."},
		{Name: secretValue, Type: Password, Null: true, Sensitive: true,
			Doc: "The cluster secret itself, as an alternative to millrace.cluster.secret.file: " +
				"16 or more random characters. In containers, set it as MILLRACE_CLUSTER_SECRET."},
		{Name: previousSecretFile, Type: String, Null: true,
			Doc: "The file with the old cluster secret, for use during a rolling restart with a new one. " +
				"The node accepts both secrets. Remove this setting once all nodes have the new secret."},
		{Name: "millrace.meta.voters", Type: Int, Default: "3", Check: voters, Valid: "[3, 5]",
			Doc: "The number of Raft voters for the cluster state, once the cluster has that many nodes. " +
				"Three tolerate one failure, five tolerate two."},
		{Name: heartbeatInterval, Type: Int, Default: "2000", clusterDefault: "500",
			Doc: "How often a node of a cluster sends a heartbeat to the controller."},
		{Name: sessionTimeout, Type: Int, Default: "9000", clusterDefault: "3000",
			Doc: "How long the controller waits for a heartbeat before it fences a node and elects other leaders. " +
				"A node whose peer port refuses connections is fenced at once."},
		{Name: "controlled.shutdown.enable", Type: Bool, Default: "true",
			Doc: "Whether a node of a cluster hands its partitions over to other replicas before a clean stop."},
		shutdownWait(),
		{Name: "auto.leader.rebalance.enable", Type: Bool, Default: "true",
			Doc: "Whether leadership returns to each partition's preferred replica once that is in sync again."},
		{Name: "leader.imbalance.check.interval.seconds", Type: Long, Default: "300",
			Doc: "How often the controller looks for partitions to return to their preferred replica."},
		{Name: "replica.lag.time.max.ms", Type: Long, Default: "30000",
			Doc: "How long a follower may lag behind its leader before it leaves the in-sync replicas. One that " +
				"min.insync.replicas needs stays while it advances."},
		{Name: "replica.fetch.max.bytes", Type: Int, Default: "1048576",
			Doc: "Raises the bytes that this broker, as a follower, gets over one link per round trip, as far as " + MemoryLimit +
				" allows. It never lowers them: they follow the link, from 1 MiB for each partition to 32 MiB."},
		{Name: ReplicationEncryption, Type: Bool, Default: "true",
			Doc: "Whether replication uses TLS. Between two nodes that both have false, it does not: whoever is on their network " +
				"can then read and forge records. The nodes still prove the cluster secret, and their other links stay encrypted."},
		{Name: ReplicationCompression, Type: String, Default: "none", Check: codec, Valid: codecValid,
			Doc: "The codec for replication between two nodes that both have it and differ in broker.rack. It spends CPU to save " +
				"traffic between zones. A link stops compressing while its data does not shrink, or its leader has no CPU to spare."},
		{Name: "millrace.stall.failover.enable", Type: Bool, Default: "true",
			Doc: "Whether a replica whose disk or link stalls for broker.session.timeout.ms leaves the ISR and hands over its " +
				"leadership, if enough other replicas are healthy. With false, stalls are only reported. Set it alike on all nodes."},
		{Name: "replica.selector.class", Type: String, Null: true, Check: selector, Valid: selectorValid,
			Doc: "If set, consumers are sent to an in-sync replica whose broker.rack matches their client.rack. " +
				"This selector is built in; other classes cannot be loaded."},
		{Name: "leader.replication.throttled.rate", Type: Long, Default: forever, Dynamic: true, Unlisted: true,
			Doc: "The rate limit, in bytes per second, at which this broker sends to out-of-sync followers of the replicas " +
				"in leader.replication.throttled.replicas. Negative means unlimited."},
		{Name: "follower.replication.throttled.rate", Type: Long, Default: forever, Dynamic: true, Unlisted: true,
			Doc: "The rate limit, in bytes per second, at which this broker fetches for its out-of-sync replicas in " +
				"follower.replication.throttled.replicas. Negative means unlimited."},
	}
}

// ReplicationRates returns the limits of throttled replication in bytes per second; 0 means unlimited.
func (r *Resolver) ReplicationRates() (leader, follower int64) {
	rate := func(name string) int64 {
		n := r.broker(name).Number
		if n < 0 || n == math.MaxInt64 {
			return 0
		}
		return max(n, 1) // A configured 0 means as slow as possible, not unlimited.
	}
	return rate("leader.replication.throttled.rate"), rate("follower.replication.throttled.rate")
}

func shutdownWait() *Definition {
	check, valid := atLeast(0)
	return &Definition{Name: "millrace.shutdown.wait.ms", Type: Int, Default: "0", Check: check, Valid: valid,
		Doc: "How long a node that is told to stop keeps serving while a partition would fall below min.insync.replicas without it, " +
			"or the voters would lose their majority. The service manager must wait a minute longer before it kills the process."}
}
