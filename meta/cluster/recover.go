package cluster

// How far a recovery moves the counters past anything that the lost changes can have handed out.
const (
	recoveryEpochs = 10_000
	recoveryIDs    = 1 << 32 // producer ids and broker epochs
)

// Recover prepares the state for a forced restart from one survivor. Logs and clients may have seen later changes than this state
// has, so no epoch or producer id may be used again, and the other brokers' evidence is void. It is not a command: it runs offline,
// and the other nodes get the result as a snapshot.
func (m *Machine) Recover(survivor int32) {
	t := newTransaction(m.Image())
	t.next.Version += recoveryIDs
	t.next.nextProducerID += recoveryIDs
	for _, b := range t.before.brokers {
		t.editBroker(b.Session(), func(b *Broker) {
			b.Incarnation = [16]byte{}
			if b.NodeID != survivor {
				b.Epoch, b.Fenced, b.Stopped = int64(t.next.Version), true, true
			}
		})
	}
	t.editAll(func(*Partition) bool { return true }, func(d *draft) {
		d.LeaderEpoch += recoveryEpochs
		d.PartitionEpoch += recoveryEpochs
		d.setISR(within(d.ISR, []int32{survivor}))
	})
	t.markTiersBehind()
	m.publish(t.commit())
}

// KnowsReplicasOf reports whether this state has seen every assignment to a broker. After a recovery it has not, until that broker
// registers again.
func (i *Image) KnowsReplicasOf(nodeID int32) bool {
	b := i.Broker(nodeID)
	return b != nil && b.Incarnation != [16]byte{}
}

// Rehome follows Recover where every node is lost. The state becomes that of a single broker which is the only replica of all
// partitions, and has yet to register.
func (m *Machine) Rehome(nodeID int32, claim StoreClaim) {
	t := newTransaction(m.Image())
	t.next.brokers, t.next.clustered, t.next.Enforced, t.next.Store = nil, false, 0, claim
	only := []int32{nodeID}
	for topic := range t.before.Topics {
		partitions := t.own(topic).Partitions
		for i, p := range partitions {
			partitions[i] = Partition{Leader: nodeID, LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch, Replicas: only, ISR: only}
		}
	}
	if claim.Drill && t.next.Mirror.Active() {
		t.haltMirror()
	}
	m.publish(t.commit())
}
