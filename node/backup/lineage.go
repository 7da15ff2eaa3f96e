package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"millrace/engine/model"
	"millrace/meta"
	"millrace/meta/cluster"
	"millrace/objstore"
)

// rivalAgeMax is how long after its start a copy of a cluster is fenced by the original that was already running. A copy that
// has run for longer may have replaced an original that was frozen or cut off, so the original gives way instead.
const rivalAgeMax = 3 * intervalMax

// lineage is what a node knows of the backups that were written under its own owner epoch.
type lineage struct {
	mu    sync.Mutex      // held while the backups are listed and read
	known map[string]bool // the backups that need no check; nil before the first listing
}

// missingFrom describes a change that backup has and image lacks. It returns "" if image could be the backup's state or a later
// one. Versions alone prove nothing, since an old copy's version also increases while it runs.
func missingFrom(image, backup *cluster.Image) string {
	for topic := range backup.Topics {
		if change := missingFromTopic(image, backup, topic); change != "" {
			return change
		}
	}
	for _, b := range backup.Brokers() {
		// A broker's epoch is the version at which it registered.
		if own := image.Broker(b.NodeID); own != nil && own.Incarnation != b.Incarnation && uint64(own.Epoch) <= backup.Version {
			return fmt.Sprintf("a run of node %d that began at %s", b.NodeID, b.Registered.UTC().Format(time.RFC3339))
		}
	}
	if backup.Version > image.Version {
		return "later changes"
	}
	return ""
}

func missingFromTopic(image, backup *cluster.Image, topic *cluster.Topic) string {
	own := image.TopicByID(topic.ID)
	switch {
	case own == nil && image.MayHaveDeleted(topic.ID):
		return ""
	case own == nil:
		return fmt.Sprintf("the topic %q", topic.Name)
	case own.ConfigVersion < topic.ConfigVersion:
		return fmt.Sprintf("later configs of the topic %q", topic.Name)
	case len(own.Partitions) < len(topic.Partitions):
		return fmt.Sprintf("more partitions of the topic %q", topic.Name)
	}
	for i := range topic.Partitions {
		id := model.ShardID{Topic: topic.ID, Partition: int32(i)}
		ours, theirs := image.Tier(id), backup.Tier(id)
		otherHead := ours.Holds() && theirs.Holds() && ours.Head.Sequence == theirs.Head.Sequence && ours.Head != theirs.Head
		if ours.Sequence < theirs.Sequence || otherHead {
			return fmt.Sprintf("uploads of %s-%d up to offset %d", topic.Name, i, theirs.End)
		}
	}
	return ""
}

// startedBeside reports whether a backup comes from a copy of this node that was started recently, while this node was running.
func startedBeside(image, backup *cluster.Image, nodeID int32, now time.Time) bool {
	own, other := image.Broker(nodeID), backup.Broker(nodeID)
	return own != nil && other != nil && other.Registered.After(own.Registered) && now.Sub(other.Registered).Abs() < rivalAgeMax
}

// checkLineage compares the cluster state with the backups that this node has not seen yet. If one of them comes from a
// different history, it returns errRival if the controller can fence that history, and otherwise an error that wraps ErrStale.
// It may also return the store's error.
func (b *Bucket) checkLineage(ctx context.Context) error {
	l := &b.lineage
	l.mu.Lock()
	defer l.mu.Unlock()
	epoch := b.o.Cluster.Image().Store.Epoch
	if b.o.Raft.Identity().Recovery > epoch {
		return nil // the operator has declared this state the right one, and the controller is about to claim the store
	}
	if l.known == nil {
		if finding, found := recallStale(b.o.StaleFile, epoch); found {
			return staleError(finding)
		}
	}
	states, err := listStates(ctx, b.observed, epoch)
	if err != nil {
		return err
	}
	known, compared := map[string]bool{}, false
	for _, o := range states {
		if of, _ := stateEpoch(o.Name); of != epoch {
			break
		}
		// A copy that runs beside this cluster may write any index, so the controller reads every backup that is new to it.
		if !l.known[o.Name] && (!compared || l.known != nil && b.o.Raft.IsLeader()) {
			switch err := b.compareWith(ctx, o, l.known != nil); {
			case errors.Is(err, errDamaged) || errors.Is(err, objstore.ErrMissing):
				continue
			case errors.Is(err, ErrNewerFormat):
				return fmt.Errorf("%w (%s was written by a newer release): run that release", ErrStale, o.Name)
			case err != nil:
				return err
			}
		}
		known[o.Name], compared = true, true
	}
	l.known = known
	return nil
}

// remember marks a backup that this node wrote as known, so that checkLineage need not read it.
func (l *lineage) remember(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.known != nil {
		l.known[name] = true
	}
}

// compareWith checks one backup. running is true if an earlier check has passed.
func (b *Bucket) compareWith(ctx context.Context, o objstore.Object, running bool) error {
	// The first machine is the cluster's. Decoding the groups too would double the memory that they take.
	state, err := readState(ctx, b.observed, o, meta.FirstMachineEnd)
	if err != nil {
		return err
	}
	backup, err := b.o.Decode(state.Machines)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNewerFormat, err)
	}
	if missingFrom(b.o.Cluster.Image(), backup) == "" {
		return nil
	}
	// This node may merely be lagging behind its controller.
	if err := b.catchUp(ctx); err != nil {
		return fmt.Errorf("compare the cluster state with its backup: %w", err)
	}
	image := b.o.Cluster.Image()
	change := missingFrom(image, backup)
	switch {
	case change == "":
		return nil
	case running && startedBeside(image, backup, b.o.Raft.NodeID(), time.Now()):
		return errRival
	}
	finding := fmt.Sprintf("the backup of %s has %s", state.Taken.UTC().Format(time.RFC3339), change)
	if err := recordStale(b.o.StaleFile, image.Store.Epoch, finding); err != nil {
		b.o.Logger.Warn("the next start may not know that the cluster state is an older copy", "err", err)
	}
	return staleError(finding)
}

// hasOwnState reports whether the newest backup in the store was written under the given epoch.
func (b *Bucket) hasOwnState(ctx context.Context, epoch uint64) (bool, error) {
	states, err := listStates(ctx, b.observed, ^uint64(0))
	return slices.IndexFunc(states, func(o objstore.Object) bool {
		of, _ := stateEpoch(o.Name)
		return of == epoch
	}) == 0, err
}
