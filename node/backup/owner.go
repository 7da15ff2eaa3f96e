package backup

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/objstore"
)

const ownerPrefix = "owner/"

// Why a node does not write. Each wraps objstore.ErrFenced.
var (
	// ErrDrill is the state of a cluster that was restored for a drill.
	ErrDrill = fmt.Errorf("%w: it was restored for a drill", objstore.ErrFenced)
	// ErrOutranked lasts until an operator acts.
	ErrOutranked = fmt.Errorf("%w: the cluster was restored or recovered elsewhere", objstore.ErrFenced)
	// ErrNoOwner says that the store is not the one that the cluster has written to.
	ErrNoOwner = fmt.Errorf("%w: its cluster's owner object is not there", objstore.ErrFenced)

	errUnclaimed = fmt.Errorf("%w: the controller has not claimed it yet", objstore.ErrFenced)
)

func ownerName(epoch uint64) string { return fmt.Sprintf("%s%020d", ownerPrefix, epoch) }

// Owners returns the epochs of the owner objects in a cluster's part of a store, in ascending order.
func Owners(ctx context.Context, store objstore.Store) (epochs []uint64, err error) {
	objects, err := objstore.ListAll(ctx, store, ownerPrefix)
	for _, o := range objects {
		if epoch, err := strconv.ParseUint(strings.TrimPrefix(o.Name, ownerPrefix), 10, 64); err == nil && o.Name == ownerName(epoch) {
			epochs = append(epochs, epoch)
		}
	}
	return epochs, err
}

// Highest returns the last of the epochs that Owners returned, or 0.
func Highest(owners []uint64) uint64 {
	if len(owners) == 0 {
		return 0
	}
	return owners[len(owners)-1]
}

// PutOwner adds an owner object. Its content is for people.
func PutOwner(ctx context.Context, store objstore.Store, epoch uint64, by string) error {
	return objstore.PutBytes(ctx, store, ownerName(epoch), fmt.Appendf(nil, "%s at %s\n", by, time.Now().UTC().Format(time.RFC3339)))
}

// Judge returns why a cluster with this state must not write to a store whose highest owner object is that of an epoch, or nil.
func Judge(image *cluster.Image, highest uint64) error {
	if err := image.Require(cluster.LevelTiering, "tiered storage"); err != nil {
		return fmt.Errorf("%w: %w", objstore.ErrFenced, err)
	}
	switch claim := image.Store; {
	case claim.Drill:
		return ErrDrill
	case highest > claim.Epoch:
		return fmt.Errorf("%w (%s/%s is newer than its own): stop this cluster or, if the other has never run, delete that object",
			ErrOutranked, image.ClusterID, ownerName(highest))
	case claim.Epoch == 0:
		return errUnclaimed
	case highest < claim.Epoch:
		return fmt.Errorf("%w (%s/%s): millrace.tier.url must name the same store as before, and the same on every node",
			ErrNoOwner, image.ClusterID, ownerName(claim.Epoch))
	}
	return nil
}

// claim writes the owner object, if that is due, and returns the highest one.
func (b *Bucket) claim(ctx context.Context, highest uint64) (uint64, error) {
	image, recovery := b.o.Cluster.Image(), b.o.Raft.Identity().Recovery
	epoch, by := image.Store.Epoch, fmt.Sprint("claimed by node ", b.o.Raft.NodeID())
	switch {
	case image.Level < cluster.LevelTiering || image.Store.Drill:
		return highest, nil
	case recovery > epoch && highest > 0 && (highest == epoch || highest == recovery):
		// After `cluster recover`, Raft's indexes have gone back and the lost nodes may return.
		if highest != recovery {
			if err := PutOwner(ctx, b.observed, recovery, by); err != nil {
				return highest, err
			}
		}
		return recovery, b.o.Cluster.ClaimStore(ctx, cluster.ClaimStore{Epoch: recovery})
	case highest > 0 && (highest >= epoch || epoch == recovery): // the latter: an operator has taken a restore back
		return highest, nil
	case HoldsRecords(image): // they are in another store
		return highest, nil
	}
	// A new epoch stops the nodes that see another store. Raft comes first, or the object would outrank its own cluster.
	if epoch == 0 || epoch != b.claimed {
		epoch++
		if err := b.o.Cluster.ClaimStore(ctx, cluster.ClaimStore{Epoch: epoch}); err != nil {
			return highest, err
		}
		b.claimed, b.newcomer = epoch, b.newcomer || epoch == 1
	}
	if err := PutOwner(ctx, b.observed, epoch, by); err != nil {
		return highest, err
	}
	return epoch, nil
}

// HoldsRecords reports whether any partition has records in the store.
func HoldsRecords(image *cluster.Image) bool {
	for t := range image.Topics {
		for i := range t.Partitions {
			if image.Tier(model.ShardID{Topic: t.ID, Partition: int32(i)}).Holds() {
				return true
			}
		}
	}
	return false
}
