// Package needs computes what a load needs of each node, from the measured costs of one record. It is pure.
//
// Everything here is multiplication, for a steady rate and equally loaded partitions. Where partitions do not divide evenly among the
// nodes, the figures are those of the busiest node.
package needs

import "math"

// Load is what a cluster is to carry.
type Load struct {
	Rate             float64 `json:"records_per_second"`
	RetentionSeconds float64 `json:"retention_seconds"`
	Nodes            int     `json:"nodes"`
	Replicas         int     `json:"replicas"`
	Partitions       int     `json:"partitions"`
	Groups           int     `json:"groups"`
}

// Bytes are those of one record. On the network they are without acknowledgements, TLS and TCP.
type Bytes struct {
	Record       float64 `json:"record"`  // its key, value and headers
	Batches      float64 `json:"batches"` // its part of its batch, which Kafka stores and sends unchanged
	FromProducer float64 `json:"from_producer"`
	ToFollower   float64 `json:"to_follower,omitempty"`
	// ToFollowerCompressed is ToFollower on a compressed link, or 0 if that is unknown.
	ToFollowerCompressed float64 `json:"to_follower_compressed,omitempty"`
	ToConsumer           float64 `json:"to_consumer,omitempty"`
	Written              float64 `json:"written"`           // to the volume of one replica, before compression at rest
	Young                float64 `json:"young"`             // on disk until then
	AtRest               float64 `json:"at_rest,omitempty"` // 0 if it is not compressed
	Replay               float64 `json:"replay"`
	ReplayFromOtherZone  float64 `json:"replay_from_other_zone"`
}

// CPU is the brokers' time for one record, in microseconds.
type CPU struct {
	Live                float64 `json:"live"`        // of all replicas, from its producer to all groups
	Compression         float64 `json:"compression"` // of one replica
	Replay              float64 `json:"replay"`
	ReplayFromOtherZone float64 `json:"replay_from_other_zone"`
}

// Costs is what was measured, and the configs of the topic that bear on its size.
type Costs struct {
	Bytes     Bytes   `json:"bytes"`
	CPU       CPU     `json:"cpu_microseconds"`
	IdleCores float64 `json:"idle_cores"` // of one node
	Log       Log     `json:"log"`
}

// ofKafka returns the costs that follow from the batches. Its CPU time does not.
func (c Costs) ofKafka() Costs {
	b := c.Bytes.Batches
	c.Log.preallocatedBytesMax = 0
	return Costs{Log: c.Log, Bytes: Bytes{FromProducer: b, ToFollower: b, ToFollowerCompressed: b, ToConsumer: b, Written: b, Young: b}}
}

// Node is what one node needs. Rates are in bytes a second.
type Node struct {
	DiskBytes  float64 `json:"disk_bytes"`
	Volume     float64 `json:"volume_bytes_per_second"`
	NetworkIn  float64 `json:"network_in_bytes_per_second"`
	NetworkOut float64 `json:"network_out_bytes_per_second"`
	Cores      float64 `json:"cores,omitempty"`
}

// Needs is the answer.
type Needs struct {
	Node Node `json:"node"`
	// NodeLost has the lost node's leaders and, where there is a node for them, its replicas. It is nil if that loss stops the load.
	NodeLost *Node `json:"node_lost,omitempty"`
	Kafka    Node  `json:"kafka_node"`
	// YoungBytes is what a node holds of records that await compression. What its page cache lacks of them is read from the volume.
	YoungBytes float64 `json:"young_bytes"`

	Zones        int           `json:"zones"`
	BetweenZones []ZoneTraffic `json:"between_zones,omitempty"`
	Uses         []Use         `json:"uses"` // of the resources that are known, the fullest first
}

// Compute returns what a load needs, and how much that is of what a node has.
func Compute(l Load, c Costs, has Resources) Needs {
	c.Log.preallocatedBytesMax = preallocatedBytesMax
	if !c.Log.compresses(l.RetentionSeconds) {
		c.Bytes.AtRest = 0
		c.CPU.Compression = 0
	}

	n := Needs{Node: l.node(c), Kafka: l.node(c.ofKafka()), Zones: min(l.Nodes, zonesMax)}
	if l.Replicas > 1 {
		fewer := l
		fewer.Nodes--
		fewer.Replicas = min(l.Replicas, fewer.Nodes)
		n.NodeLost = new(fewer.node(c))
	}
	if c.Bytes.AtRest > 0 {
		n.YoungBytes = l.replicasOfNode() * l.partitionRate() * c.Bytes.Young * c.youngSeconds(l.partitionRate())
	}
	n.BetweenZones = l.betweenZones(n.Zones, c)
	n.Uses = has.uses(n.Node, n.NodeLost)
	return n
}

func (l Load) partitionRate() float64 { return l.Rate / float64(l.Partitions) }

// LeadersOfNode returns how many partitions the busiest node leads.
func (l Load) LeadersOfNode() int { return (l.Partitions + l.Nodes - 1) / l.Nodes }

func (l Load) replicasOfNode() float64 {
	return math.Ceil(float64(l.Partitions*l.Replicas) / float64(l.Nodes))
}

func (l Load) node(c Costs) Node {
	b := c.Bytes
	led := float64(l.LeadersOfNode()) * l.partitionRate()
	held := l.replicasOfNode() * l.partitionRate()
	return Node{
		DiskBytes:  l.replicasOfNode() * c.replicaBytes(l.partitionRate(), l.RetentionSeconds),
		Volume:     held * (b.Written + b.AtRest),
		NetworkIn:  led*b.FromProducer + (held-led)*b.ToFollower,
		NetworkOut: led * (float64(l.Replicas-1)*b.ToFollower + float64(l.Groups)*b.ToConsumer),
		Cores:      c.IdleCores + (led*c.CPU.Live+held*c.CPU.Compression)/1e6,
	}
}
