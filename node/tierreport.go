package node

import (
	"cmp"
	"errors"
	"time"

	"millrace/engine/model"
	"millrace/meta/config"
	"millrace/objstore"
)

// TierFigures describe a tiered partition as its leader sees it, or the sum of several.
type TierFigures struct {
	LocalBytes     int64   `json:"local_bytes"`
	RemoteBytes    int64   `json:"remote_bytes"` // before compression, as retention.bytes counts them
	ObjectBytes    int64   `json:"object_bytes"` // what they take in the store
	PendingBytes   int64   `json:"pending_bytes"`
	PendingSeconds float64 `json:"pending_seconds"`     // how long the oldest of them has waited for its upload
	Held           int     `json:"held_partitions"`     // whose upload waits for an open transaction
	Disabled       int     `json:"disabled_partitions"` // under remote.log.copy.disable; their records have no PendingSeconds
	Error          string  `json:"error,omitempty"`
}

// Plus adds up two.
func (f TierFigures) Plus(o TierFigures) TierFigures {
	return TierFigures{f.LocalBytes + o.LocalBytes, f.RemoteBytes + o.RemoteBytes, f.ObjectBytes + o.ObjectBytes,
		f.PendingBytes + o.PendingBytes, max(f.PendingSeconds, o.PendingSeconds), f.Held + o.Held, f.Disabled + o.Disabled, cmp.Or(f.Error, o.Error)}
}

// TierReport describes one tiered partition.
type TierReport struct {
	LocalStart int64 `json:"local_start_offset"`
	TieredEnd  int64 `json:"tiered_end_offset"`
	TierFigures
}

// StoreReport describes a node's use of the object store. The figures are of the partitions that it leads.
type StoreReport struct {
	URL        string `json:"url"` // empty: tier/ in the data directory
	Drill      bool   `json:"drill"`
	Fenced     bool   `json:"fenced"` // Error is about the owner object, so waiting does not help
	Partitions int    `json:"partitions"`
	Waiting    int    `json:"waiting"` // not served until their last upload is found, or downloaded
	TierFigures
	// StateSeconds is for how long changes of the cluster state may have had no backup. Only the controller has it.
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
		TierFigures{shard.Reader().Size(), remote.Bytes, remote.ObjectBytes, upload.PendingBytes, secondsSince(upload.PendingSince),
			oneIf(upload.Held), oneIf(upload.Disabled), errorText(upload.Err)}}
}

// StoreReport returns nil if this node has no store.
func (n *Node) StoreReport() *StoreReport {
	if n.Bucket == nil {
		return nil
	}
	image, sum, trouble := n.Image(), n.Tier.Summary(), n.StoreTrouble()
	r := &StoreReport{URL: n.Config.Tier.URL, Drill: image.Store.Drill, Fenced: errors.Is(trouble, objstore.ErrFenced), Partitions: sum.Partitions,
		Waiting: sum.Waiting, TierFigures: TierFigures{0, sum.RemoteBytes, sum.ObjectBytes, sum.PendingBytes, secondsSince(sum.PendingSince),
			sum.Held, sum.Disabled, errorText(trouble)}}
	for t := range image.Topics {
		if !config.Tiered(t.Configs) {
			continue
		}
		for i, p := range t.Partitions {
			if shard := n.Replica(t.ID, int32(i)); shard != nil && p.Leader == n.ID {
				r.LocalBytes += shard.Reader().Size()
			}
		}
	}
	if age, known := n.Bucket.StateAge(); known {
		r.StateSeconds = new(age.Seconds())
	}
	return r
}

// StoreTrouble returns what is wrong with the object store or with a partition's use of it, or nil.
func (n *Node) StoreTrouble() error {
	if n.Bucket == nil {
		return nil
	}
	if err := n.Bucket.Trouble(); err != nil {
		return err
	}
	if err := n.Tier.Summary().Err; !errors.Is(err, objstore.ErrFenced) { // Trouble has judged that
		return err
	}
	return nil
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
