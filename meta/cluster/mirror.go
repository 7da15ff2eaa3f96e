package cluster

import (
	"context"
	"fmt"
	"math"
	"time"

	"millrace/access/acl"
	"millrace/engine/model"
)

// The invariants of the mirror's state:
//
//   - A cluster mirrors one source at a time. A command that copies from it names it, and is refused once that mirror has ended.
//   - Copied records keep the source's leader epochs and producer IDs. This cluster's own therefore begin above them, at
//     TopicMirror.EpochFloor and Image.ProducerIDFloor.
//   - A topic that stops following begins a new leader epoch, which fences any copying in progress.
//   - A promotion is final, because clients may write to the topic from then on.

// MirrorSource describes the cluster that a mirror copies from. It contains no secrets.
type MirrorSource struct {
	ClusterID       string
	Addresses       []string
	ConfigFile      string // Client properties file, present on every node. Empty means plaintext without a login.
	Topics, Exclude string // Regular expressions. An empty Topics matches all topics, an empty Exclude none.
	BytesPerSecond  int64  // 0 means unlimited.
}

// Mirror is the cluster's link to its source. It is immutable.
type Mirror struct {
	MirrorSource
	Started time.Time
	Ended   bool             // Copying has stopped; the Mirror remains so that promoted topics are still watched.
	Fences  map[string]Fence // by topic name

	// The ACLs and quotas that the mirror has copied, and may therefore remove again.
	acls   []acl.Rule
	quotas map[QuotaEntity]Quotas
}

// Active reports whether there is a mirror that has not ended. m may be nil.
func (m *Mirror) Active() bool { return m != nil && !m.Ended }

// Fence records how a promotion blocked writes to a topic on the source.
type Fence struct {
	ACL      bool   // Blocked by an ACL that denies WRITE; otherwise by max.message.bytes=0.
	Previous string // The topic's earlier max.message.bytes, or empty if it had none.
}

// OffsetRange is the offsets [From, To) of a partition.
type OffsetRange struct {
	Partition int32 `json:"partition"`
	From      int64 `json:"from"`
	To        int64 `json:"to"`
}

// TopicMirror is the mirror state of a topic that is or was a mirror topic. It is immutable.
type TopicMirror struct {
	SourceID model.TopicID
	State    MirrorState
	Reason   string    // Why it is MirrorStopped, or was promoted without a check.
	Version  uint64    // Version of the image in which State was set.
	Changed  time.Time // When State was set.

	// EpochFloor is the first leader epoch of this cluster. Lower epochs are the source's.
	EpochFloor int32
	// EndEpoch is the first leader epoch in which nothing is copied; 0 while the topic follows.
	EndEpoch int32

	Copied  []string      // Sorted stored names of the configs copied from the source; see also forgetCopied.
	Current time.Time     // A compacted topic has caught up with the source at least to this time.
	Missed  []OffsetRange // Deleted on the source before they were copied; the last missedRangesMax.
	Ends    []int64       // End offset of the mirrored records per partition, once promoted.
	Strays  []OffsetRange // Records on the source beyond Ends.
	// Acknowledged holds, per partition, the offset below which the operator has accepted Missed and Strays. It may have fewer
	// elements than there are partitions.
	Acknowledged []int64
}

// Unacknowledged returns the parts of ranges, which is m.Missed or m.Strays, that lie above m.Acknowledged.
func (m *TopicMirror) Unacknowledged(ranges []OffsetRange) (left []OffsetRange) {
	for _, r := range ranges {
		if int(r.Partition) < len(m.Acknowledged) {
			r.From = max(r.From, m.Acknowledged[r.Partition])
		}
		if r.From < r.To {
			left = append(left, r)
		}
	}
	return left
}

// Mirroring reports whether the topic is a mirror topic, which only the mirror writes.
func (t *Topic) Mirroring() bool { return t.Mirror != nil && t.Mirror.State != MirrorPromoted }

// Following reports whether records are copied into the topic.
func (t *Topic) Following() bool { return t.Mirror != nil && t.Mirror.State == MirrorFollowing }

// ProducerIDFloor returns the lowest producer ID that may still be handed out. A mirror's source may have used lower ones.
func (i *Image) ProducerIDFloor() int64 { return i.producerIDFloor }

// HasProducerIDs reports whether a producer id was ever handed out.
func (i *Image) HasProducerIDs() bool { return i.nextProducerID > i.producerIDFloor }

// OperateMirror applies one of the mirror's commands. Below LevelMirror it returns an error and proposes nothing.
func (c *Client) OperateMirror(ctx context.Context, command Command) ([]Outcome, error) {
	if err := c.Image().Require(LevelMirror, "a mirror"); err != nil {
		return nil, err
	}
	return c.outcomes(ctx, command)
}

func mirrorRefusal(format string, values ...any) Outcome {
	return Outcome{ErrMirror, fmt.Sprintf(format, values...)}
}

// StartMirror creates the mirror, or replaces its settings.
type StartMirror struct {
	MirrorSource
	Time time.Time
	// ProducerIDGap is how many producer IDs a new mirror skips. It is random, and larger than any number that a source has
	// used.
	ProducerIDGap int64
}

func (c StartMirror) apply(t *transaction) []byte { return appendOutcomes(nil, []Outcome{c.run(t)}) }

// run replaces only the settings of an active mirror of the same source. Otherwise it begins a new mirror, and skips the producer
// IDs that the source may have used.
func (c StartMirror) run(t *transaction) Outcome {
	old := t.next.Mirror
	switch err := t.next.Require(LevelMirror, "a mirror"); {
	case err != nil:
		return Outcome{ErrUnsupportedLevel, err.Error()}
	case c.ClusterID == t.next.ClusterID:
		return mirrorRefusal("the source is this cluster itself (%s)", c.ClusterID)
	case old.Active() && old.ClusterID != c.ClusterID:
		return mirrorRefusal("this cluster mirrors cluster %s, and %s would be a second source: "+
			"end the first with `millrace mirror promote --all`",
			old.ClusterID, c.ClusterID)
	case old.Active():
		t.editMirror().MirrorSource = c.MirrorSource
		return Outcome{}
	case c.ProducerIDGap <= 0 || t.next.nextProducerID > math.MaxInt64/2-c.ProducerIDGap:
		return Outcome{ErrInvalidRequest, "producer ids are used up"}
	}

	t.next.Mirror = &Mirror{MirrorSource: c.MirrorSource, Started: c.Time}
	if old != nil && old.ClusterID == c.ClusterID {
		t.next.Mirror.Fences = old.Fences // They may still be in force on the source, and must not be copied.
	}

	t.next.nextProducerID += c.ProducerIDGap
	t.next.producerIDFloor = t.next.nextProducerID
	return Outcome{}
}

// editMirror returns the transaction's private copy of the mirror, whose maps and slices are still shared.
func (t *transaction) editMirror() *Mirror {
	t.next.Mirror = new(*t.next.Mirror)
	return t.next.Mirror
}

// checkSource refuses a command that was proposed for a mirror that has since ended or been replaced.
func (t *transaction) checkSource(clusterID string) Outcome {
	if m := t.next.Mirror; !m.Active() || m.ClusterID != clusterID {
		return mirrorRefusal("cluster %s is not mirrored here", clusterID)
	}
	return Outcome{}
}
