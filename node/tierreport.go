package node

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"millrace/engine/model"
	"millrace/meta/config"
	"millrace/node/backup"
	"millrace/objstore"
)

// TierFigures describe a tiered partition as its leader sees it, or the sum of several.
type TierFigures struct {
	LocalBytes     int64   `json:"local_bytes"`
	RemoteBytes    int64   `json:"remote_bytes"` // as readers get them, and so mostly uncompressed
	ObjectBytes    int64   `json:"object_bytes"` // compressed size in the object store
	PendingBytes   int64   `json:"pending_bytes"`
	PendingSeconds float64 `json:"pending_seconds"`     // age of the oldest data that awaits upload
	Held           int     `json:"held_partitions"`     // partitions whose upload waits for an open transaction
	Disabled       int     `json:"disabled_partitions"` // partitions with remote.log.copy.disable; not in PendingSeconds
	Error          string  `json:"error,omitempty"`
}

// Plus returns the figures of f and o combined.
func (f TierFigures) Plus(o TierFigures) TierFigures {
	return TierFigures{
		LocalBytes:     f.LocalBytes + o.LocalBytes,
		RemoteBytes:    f.RemoteBytes + o.RemoteBytes,
		ObjectBytes:    f.ObjectBytes + o.ObjectBytes,
		PendingBytes:   f.PendingBytes + o.PendingBytes,
		PendingSeconds: max(f.PendingSeconds, o.PendingSeconds),
		Held:           f.Held + o.Held,
		Disabled:       f.Disabled + o.Disabled,
		Error:          cmp.Or(f.Error, o.Error),
	}
}

// TierReport describes one tiered partition.
type TierReport struct {
	LocalStart int64 `json:"local_start_offset"`
	TieredEnd  int64 `json:"tiered_end_offset"`
	TierFigures
}

// StoreReport describes a node's use of the object store. The figures are of the partitions that it leads.
type StoreReport struct {
	URL        string `json:"url"` // Empty if the store is tier/ in the data directory.
	Drill      bool   `json:"drill"`
	Fenced     bool   `json:"fenced"` // Error concerns the owner object, so waiting does not help.
	Partitions int    `json:"partitions"`
	Waiting    int    `json:"waiting"` // Partitions not served until their last upload is found or downloaded.
	TierFigures
	// StateSeconds is the longest time for which a change to the cluster state may have been without a backup. Only the
	// controller sets it.
	StateSeconds *float64 `json:"state_seconds,omitempty"`
}

// TierReport returns nil unless the partition is tiered and led here.
func (n *Node) TierReport(id model.ShardID) *TierReport {
	image, shard := n.Image(), n.Dirs.Shard(id)
	topic, p := image.Partition(id)
	if shard == nil || p == nil || p.Leader != n.ID || !config.Tiered(topic.Configs) {
		return nil
	}
	remote, upload := image.Tier(id), n.Tier.Status(id)
	return &TierReport{shard.State().LogStart, remote.End,
		TierFigures{shard.Reader().DiskBytes(), remote.Bytes, remote.ObjectBytes, upload.PendingBytes, secondsSince(upload.PendingSince),
			oneIf(upload.Held), oneIf(upload.Disabled), errorText(upload.Err)}}
}

// StoreReport returns nil if this node has no store.
func (n *Node) StoreReport() *StoreReport {
	if n.Bucket == nil {
		return nil
	}
	image, sum, trouble := n.Image(), n.Tier.Summary(), n.StoreTrouble()
	r := &StoreReport{
		URL:        n.Config.Tier.URL,
		Drill:      image.Store.Drill,
		Fenced:     errors.Is(trouble, objstore.ErrFenced),
		Partitions: sum.Partitions,
		Waiting:    sum.Waiting,
		TierFigures: TierFigures{
			RemoteBytes:    sum.RemoteBytes,
			ObjectBytes:    sum.ObjectBytes,
			PendingBytes:   sum.PendingBytes,
			PendingSeconds: secondsSince(sum.PendingSince),
			Held:           sum.Held,
			Disabled:       sum.Disabled,
			Error:          errorText(trouble),
		},
	}
	for t := range image.Topics {
		if !config.Tiered(t.Configs) {
			continue
		}
		for i, p := range t.Partitions {
			if shard := n.Replica(t.ID, int32(i)); shard != nil && p.Leader == n.ID {
				r.LocalBytes += shard.Reader().DiskBytes()
			}
		}
	}
	if age, known := n.Bucket.StateAge(); known {
		r.StateSeconds = new(age.Seconds())
	}
	return r
}

// StoreTrouble returns the current error of the object store or of a partition that uses it, or nil.
func (n *Node) StoreTrouble() error {
	if n.Bucket == nil {
		return nil
	}
	if err := n.Bucket.Trouble(); err != nil {
		return n.withDoubt(err)
	}
	if err := n.Tier.Summary().Err; !errors.Is(err, objstore.ErrFenced) { // Bucket.Trouble decides whether the store is fenced.
		return err
	}
	return nil
}

// storeFreesDisks reports whether uploads can make room. A store without a URL is in a data directory itself.
func (n *Node) storeFreesDisks() bool {
	return n.Bucket != nil && n.Config.Tier.URL != "" && n.Bucket.Trouble() == nil
}

// withDoubt adds to a failure of the store why the disks fill up, if that store may have been emptied.
func (n *Node) withDoubt(failure error) error {
	doubt := n.Bucket.Doubt()
	if doubt == nil || !backup.HoldsRecords(n.Image()) {
		return failure
	}
	if !errors.Is(failure, objstore.ErrMaybeEmptied) {
		failure = fmt.Errorf("%w (earlier: %v)", failure, doubt)
	}
	return fmt.Errorf("%w; since the store may have lost its objects, nothing is evicted, and the disks fill up", failure)
}

func oneIf(b bool) int {
	if b {
		return 1
	}
	return 0
}

func secondsSince(t time.Time) float64 {
	if t.IsZero() {
		return 0
	}
	return max(time.Since(t).Seconds(), 0)
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
