package partition

import (
	"slices"

	"millrace/meta/cluster"
)

// fence keeps a node that was paused or cut off from appending records that their senders have since retried through another
// node.
//
// Work moves away from a node only after a change of the cluster state: it is fenced or registers again. So:
//   - a node that learns of its fencing drops the records that it still holds (Owner.Prepare);
//   - a leader refuses appends that were checked without knowledge of the last such change;
//   - a leader serves reads only once its state is as new as the reader's, so no such append follows a Replay.
type fence struct {
	also    func(old, new *cluster.Image) bool // Options.Fences
	image   *cluster.Image
	barrier uint64 // the oldest version of the cluster state under which an append may have been checked
}

// admits reports whether an append that was checked under the given cluster state version is acceptable. It may not see every
// version; the barrier is then higher than necessary, and the sender retries once it has caught up.
func (f *fence) admits(version uint64, image *cluster.Image) bool {
	if old := f.image; old != image {
		if old == nil || !slices.Equal(old.Brokers(), image.Brokers()) || f.also != nil && f.also(old, image) {
			f.barrier = image.Version
		}
		f.image = image
	}
	return version >= f.barrier
}
