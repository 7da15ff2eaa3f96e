package broker

import (
	"context"
	"time"
)

// The systemd unit and the containers kill a broker 60 s after they have asked it to stop. Its clients may take 30 s of that, and
// the stores have yet to be closed after these steps.
const (
	lastUploadTimeout     = 20 * time.Second
	lastUploadEnd         = 45 * time.Second // Counted from the beginning of the stop.
	lastCheckpointTimeout = 2 * time.Second
)

// backUpBeforeLeaving backs up the state that a cluster member can only save while it still leads its partitions, and perhaps
// Raft.
func (b *Broker) backUpBeforeLeaving() {
	if !b.node.Clustered() {
		return
	}
	if b.node.Disconnected() == nil {
		b.checkpointShareGroups()
	}
	b.objects.bucket.Close()
}

// backUpLast runs when no client is left. The cluster state comes last, so that it knows of the uploads and the checkpoints.
func (b *Broker) backUpLast(stopBegan time.Time) {
	ctx, cancel := context.WithTimeout(context.Background(), min(lastUploadTimeout, lastUploadEnd-time.Since(stopBegan)))
	defer cancel()
	b.node.Tier.UploadAtStop(ctx)
	if !b.node.Clustered() {
		b.checkpointShareGroups()
	}
	b.objects.bucket.Close()
}

func (b *Broker) checkpointShareGroups() {
	ctx, cancel := context.WithTimeout(context.Background(), lastCheckpointTimeout)
	defer cancel()
	if err := b.node.Tier.Checkpoint(ctx); err != nil {
		b.log.Warn("the start offsets of share groups were not backed up at the stop", "err", err)
	}
}
