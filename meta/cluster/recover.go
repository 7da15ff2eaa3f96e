package cluster

// A recovery advances the counters by these amounts, to get past any value that the lost changes can have handed out.
const (
	recoveryEpochs = 10_000
	recoveryIDs    = 1 << 32 // producer ids and broker epochs
)

// Recover prepares the state for a forced restart from one survivor. Logs and clients may have seen changes that this state
// lacks, so no epoch or producer ID may be reused, and the other brokers' claims to intact logs no longer count. Recover is not
// a command: it runs offline, and the other nodes receive the result as a snapshot.
func (m *Machine) Recover(survivor int32) {
	t := newTransaction(m.Image())
	t.next.Version += recoveryIDs
	t.next.nextProducerID += recoveryIDs

	for _, b := range t.before.brokers {
		t.editBroker(b.Session(), func(b *Broker) {
			b.Incarnation = [16]byte{} // See KnowsReplicasOf.
			if b.NodeID != survivor {
				b.Epoch = int64(t.next.Version)
				b.Fenced = true
				b.Stopped = true
			}
		})
	}

	t.editAll(func(*Partition) bool { return true }, func(d *draft) {
		d.LeaderEpoch += recoveryEpochs
		d.PartitionEpoch += recoveryEpochs
		d.setISR(within(d.ISR, []int32{survivor}))
	})

	// The object store may have uploads that this state lacks, so leaders must look there before they serve.
	t.markTiersBehind()
	m.publish(t.commit())
}

// KnowsReplicasOf reports whether this state includes every replica assignment to a broker. After a recovery that is false
// until the broker registers again.
func (i *Image) KnowsReplicasOf(nodeID int32) bool {
	b := i.Broker(nodeID)
	return b != nil && b.Incarnation != [16]byte{}
}

// Rehome is called after Recover if every node was lost. It turns the state into that of a standalone broker that is the only
// replica of all partitions and has yet to register.
func (m *Machine) Rehome(nodeID int32, claim StoreClaim) {
	t := newTransaction(m.Image())
	t.next.brokers = nil
	t.next.clustered = false
	t.next.Enforced = 0
	t.next.Store = claim

	only := []int32{nodeID}
	for topic := range t.before.Topics {
		partitions := t.own(topic).Partitions
		for i, p := range partitions {
			partitions[i] = Partition{
				Leader:         nodeID,
				LeaderEpoch:    p.LeaderEpoch,
				PartitionEpoch: p.PartitionEpoch,
				Replicas:       only,
				ISR:            only,
			}
		}
	}

	// A cluster that is restored for a drill must not resume copying from the mirror's source.
	if claim.Drill && t.next.Mirror.Active() {
		t.haltMirror()
	}
	m.publish(t.commit())
}
