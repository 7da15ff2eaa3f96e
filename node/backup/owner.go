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

// The reasons why a node must not write to the store. Each wraps objstore.ErrFenced.
var (
	// ErrDrill means that the cluster was restored for a drill, and only reads the store.
	ErrDrill = fmt.Errorf("%w: it was restored for a drill", objstore.ErrFenced)
	// ErrOutranked means that the store has a newer owner. It persists until an operator acts.
	ErrOutranked = fmt.Errorf("%w: the cluster was restored or recovered elsewhere", objstore.ErrFenced)
	// ErrNoOwner means that the store is not the one that the cluster has written to.
	ErrNoOwner = fmt.Errorf("%w: its cluster's owner object is not there", objstore.ErrFenced)

	// ErrStale means that the store has backups of changes that the cluster state lacks. It persists until an operator acts.
	ErrStale = fmt.Errorf("%w: its cluster state is an older copy", objstore.ErrFenced)

	errRival     = fmt.Errorf("%w: a copy of this cluster was started beside it", objstore.ErrFenced)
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

// PutOwner writes an owner object. Its content is only informational.
func PutOwner(ctx context.Context, store objstore.Store, epoch uint64, by string) error {
	return objstore.PutBytes(ctx, store, ownerName(epoch), fmt.Appendf(nil, "%s at %s\n", by, time.Now().UTC().Format(time.RFC3339)))
}

// Judge returns why a cluster with this state must not write to a store whose highest owner epoch is highest, or nil.
func Judge(image *cluster.Image, highest uint64) error {
	switch claim := image.Store; {
	case claim.Drill:
		return ErrDrill
	case highest > claim.Epoch:
		return fmt.Errorf("%w (%s/%s is newer than its own), or this is a copy of it: stop this cluster or, if the other has never run, "+
			"delete that object; if the other is gone, `millrace cluster recover` takes the store over",
			ErrOutranked, image.ClusterID, ownerName(highest))
	case claim.Epoch == 0:
		return errUnclaimed
	case highest < claim.Epoch:
		return fmt.Errorf("%w (%s/%s): millrace.tier.url must name the same store as before, and the same on every node; "+
			"a directory must be mounted; if the store is right and the object was lost, put an object of that name there, with any content",
			ErrNoOwner, image.ClusterID, ownerName(claim.Epoch))
	}
	return nil
}

// claim writes the owner object if necessary, and returns the highest owner epoch.
func (b *Bucket) claim(ctx context.Context, highest uint64) (uint64, error) {
	image, recovery := b.o.Cluster.Image(), b.o.Raft.Identity().Recovery
	epoch := image.Store.Epoch
	switch {
	case image.Store.Drill:
		return highest, nil
	case recovery > epoch && highest > 0 && highest <= recovery:
		// After `cluster recover`, Raft's indexes have gone back and the lost nodes may return. As with restores, the latest wins.
		if highest != recovery {
			if _, err := b.putOwner(ctx, highest, recovery); err != nil {
				return highest, err
			}
		}
		return recovery, b.o.Cluster.ClaimStore(ctx, cluster.ClaimStore{Epoch: recovery})
	case highest > 0 && (highest >= epoch || epoch == recovery): // epoch == recovery: an operator has undone a restore
		return highest, nil
	case epoch > 0 && epoch == b.claimed: // an earlier attempt got as far as Raft
		return b.putOwner(ctx, highest, epoch)
	}
	if highest == 0 && epoch > 0 {
		// Nobody else has claimed the store, and its backups prove that it is the right one.
		if own, err := b.hasOwnState(ctx, epoch); err != nil {
			return highest, err
		} else if own {
			b.o.Logger.Warn("the owner object is gone from the object store, and is written again; "+
				"check that no lifecycle rule expires objects", "object", image.ClusterID+"/"+ownerName(epoch))
			return b.putOwner(ctx, highest, epoch)
		}
	}
	if epoch > 0 && anyTier(image, func(t cluster.Tier) bool { return t.Holds() || t.Behind }) { // its records are in another store
		return highest, nil
	}
	return b.claimNext(ctx, highest)
}

// claimNext claims the next epoch, which fences every node that has a different state or sees a different store. The epoch is
// committed to Raft first; otherwise the owner object would outrank its own cluster.
func (b *Bucket) claimNext(ctx context.Context, highest uint64) (uint64, error) {
	epoch := b.o.Cluster.Image().Store.Epoch + 1
	if err := b.o.Cluster.ClaimStore(ctx, cluster.ClaimStore{Epoch: epoch}); err != nil {
		return highest, err
	}
	b.claimed, b.newcomer = epoch, b.newcomer || epoch == 1
	return b.putOwner(ctx, highest, epoch)
}

// putOwner writes the owner object of an epoch, and returns the resulting highest owner epoch.
func (b *Bucket) putOwner(ctx context.Context, highest, epoch uint64) (uint64, error) {
	if err := PutOwner(ctx, b.observed, epoch, fmt.Sprint("claimed by node ", b.o.Raft.NodeID())); err != nil {
		return highest, err
	}
	b.claimed = 0
	return epoch, nil
}

// HoldsRecords reports whether any partition has records in the store.
func HoldsRecords(image *cluster.Image) bool { return anyTier(image, cluster.Tier.Holds) }

func anyTier(image *cluster.Image, is func(cluster.Tier) bool) bool {
	for t := range image.Topics {
		for i := range t.Partitions {
			if is(image.Tier(model.ShardID{Topic: t.ID, Partition: int32(i)})) {
				return true
			}
		}
	}
	return false
}
