package cluster

import (
	"fmt"
	"slices"
)

// CheckCaughtUp returns an error if a broker is outside the ISR of one of its partitions. Offline partitions do not count, since
// there is no leader to copy, nor do replicas that a reassignment is adding, which no partition relies on yet.
func (i *Image) CheckCaughtUp(id int32) error {
	count, first := i.partitionsWhere(func(p *Partition, _ MinISR) bool {
		return p.Leader != NoLeader && slices.Contains(p.Replicas, id) && !p.Incoming(id) && !slices.Contains(p.ISR, id)
	})
	if count > 0 {
		return fmt.Errorf("catching up: %d of its replicas are not in sync, such as %s", count, first)
	}
	return nil
}

// CheckStop returns an error if a partition would fall below min.insync.replicas, or go offline, when a broker stops and only
// the brokers in staying remain. A partition whose minimum is its replication factor cannot spare any broker, so it is enough
// that all its other replicas are in sync. In the partitions of outrun, the followers lag so far that only the leader counts as in sync.
func (i *Image) CheckStop(id int32, staying []int32, outrun map[*Partition]bool) error {
	count, first := i.partitionsWhere(func(p *Partition, minISR MinISR) bool {
		needed := min(minISR.Of(p), p.ReplicationFactor()-1)
		inSync := p.ISR
		if outrun[p] {
			inSync = []int32{p.Leader} //rule: an outrun follower spares no node
		}
		return slices.Contains(p.ISR, id) && len(within(inSync, staying)) < needed
	})
	if count == 0 {
		return nil
	}

	err := fmt.Errorf("%d of its partitions would have too few replicas in sync, such as %s", count, first)
	if len(outrun) > 0 {
		err = fmt.Errorf("%w; followers that producers outrun do not count, and `millrace diagnose` names those producers", err)
	}
	return err
}

// partitionsWhere counts the partitions that match, and names the first.
func (i *Image) partitionsWhere(match func(p *Partition, minISR MinISR) bool) (count int, first string) {
	for t := range i.Topics {
		minISR := i.MinISR(t)
		for index := range t.Partitions {
			if !match(&t.Partitions[index], minISR) {
				continue
			}
			count++
			if count == 1 {
				first = fmt.Sprintf("%s-%d", t.Name, index)
			}
		}
	}
	return count, first
}
