package cluster

import (
	"encoding/binary"
	"fmt"
	"slices"

	"millrace/internal/fields"
)

// SetMaintenance begins or ends a broker's maintenance. Such a broker keeps its replicas, and leads only where no other can.
type SetMaintenance struct {
	NodeID int32
	On     bool
}

// AppendCommand implements Command.
func (c SetMaintenance) AppendCommand(dst []byte) []byte {
	dst = append(dst, kindSetMaintenance, commandVersion)
	dst = binary.AppendVarint(dst, int64(c.NodeID))
	return fields.AppendBool(dst, c.On)
}

func parseSetMaintenance(r *reader) SetMaintenance {
	return SetMaintenance{
		NodeID: r.Int32(),
		On:     r.Bool(),
	}
}

func (c SetMaintenance) apply(t *transaction) []byte { return appendOutcomes(nil, []Outcome{c.run(t)}) }

func (c SetMaintenance) run(t *transaction) Outcome {
	if o := c.Check(&t.next); o.Failed() {
		return o
	}

	t.editBroker(t.next.Broker(c.NodeID).Session(), func(b *Broker) { b.Maintenance = c.On })
	t.normalizeAll()
	return Outcome{}
}

// Check returns why the command would be refused, if it would.
func (c SetMaintenance) Check(i *Image) Outcome {
	if !i.clustered {
		return Outcome{ErrInvalidRequest, "this broker is not part of a cluster, so no other could take over"}
	}
	if err := i.Require(LevelHealing, "maintenance"); err != nil {
		return Outcome{ErrInvalidRequest, err.Error()}
	}
	if i.Broker(c.NodeID) == nil {
		return Outcome{ErrInvalidRequest, fmt.Sprintf("the cluster has no node %d; `millrace cluster status` lists its nodes", c.NodeID)}
	}
	return Outcome{}
}

// InMaintenance reports whether a broker is registered and in maintenance.
func (i *Image) InMaintenance(nodeID int32) bool {
	b := i.Broker(nodeID)
	return b != nil && b.Maintenance
}

// leaderAmong returns the first candidate that is not in maintenance, or else the first. There must be one.
func (i *Image) leaderAmong(candidates []int32) int32 {
	at := slices.IndexFunc(candidates, func(id int32) bool { return !i.InMaintenance(id) })
	return candidates[max(at, 0)]
}

// CheckHandedOver returns an error while a broker leads a partition that has other replicas.
func (i *Image) CheckHandedOver(id int32) error {
	count, _ := i.partitionsWhere(func(p *Partition, _ MinISR) bool { return p.Leader == id && p.ReplicationFactor() > 1 })
	if count > 0 {
		return fmt.Errorf("it still leads %d of its partitions", count)
	}
	return nil
}

// Dependents counts the partitions that refuse acks=all whenever a broker is down, because they need all their replicas.
func (i *Image) Dependents(id int32) int {
	count, _ := i.partitionsWhere(func(p *Partition, minISR MinISR) bool {
		return minISR.Of(p) >= p.ReplicationFactor() && slices.Contains(p.Replicas, id) && !p.Incoming(id)
	})
	return count
}
