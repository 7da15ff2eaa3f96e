package cluster

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"millrace/access/acl"
	"millrace/engine/model"
	"millrace/meta/config"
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

// MirrorState is a stage in the life of a mirror topic. The numbers are stored.
type MirrorState uint8

// The states.
const (
	MirrorFollowing MirrorState = iota + 1
	MirrorStopped               // permanently; only a forced promotion or a deletion can follow
	MirrorSealed                // a promotion is doing its final check of the source
	MirrorPromoted
)

// String returns the name that users see.
func (s MirrorState) String() string {
	return [...]string{"unknown", "following", "stopped", "sealed", "promoted"}[s]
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

const missedRangesMax = 1000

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

// SourceTopic is a topic of the source. The new topic gets SourceID as its ID, unless this cluster has already used that ID;
// only then is NewTopic.ID used.
type SourceTopic struct {
	NewTopic
	SourceID   model.TopicID
	EpochFloor int32
}

// SyncMirrorTopics creates mirror topics, or gives them the source's partitions and configs. Each has an outcome of its own.
type SyncMirrorTopics struct {
	ClusterID string // of the source
	Time      time.Time
	Topics    []SourceTopic
}

func (c SyncMirrorTopics) apply(t *transaction) []byte {
	result := each(c.Topics, func(s SourceTopic) Outcome {
		if o := t.checkSource(c.ClusterID); o.Failed() {
			return o
		}
		if topic := t.topicByName(s.Name); topic != nil && topic.Following() && topic.Mirror.SourceID == s.SourceID {
			return t.updateMirrorTopic(topic, s)
		}
		return t.createMirrorTopic(s, c.Time)
	})
	t.settleAll() // min.insync.replicas may have changed
	return result
}

func (t *transaction) createMirrorTopic(s SourceTopic, now time.Time) Outcome {
	// Keep the source's ID, because running clients know a topic by it. But do not reuse an ID that this cluster has had: files
	// left on disk under it belong to a different log.
	if t.topicByID(s.SourceID) == nil && !slices.Contains(t.next.deleted, s.SourceID) {
		s.ID = s.SourceID
	}

	if o := t.checkNewName(&s.NewTopic); o.Failed() {
		return o
	}
	partitions, o := t.newPartitions(&s.NewTopic)
	if o.Failed() {
		return o
	}

	m := &TopicMirror{
		SourceID:   s.SourceID,
		State:      MirrorFollowing,
		Version:    t.next.Version,
		Changed:    now,
		Current:    now,
		EpochFloor: s.EpochFloor,
		Copied:     sortedKeys(s.Configs),
	}
	m.beginEpochs(partitions)
	t.put(&Topic{ID: s.ID, Name: s.Name, Created: now, Partitions: partitions, Configs: s.Configs, Mirror: m})
	return Outcome{}
}

// beginEpochs gives new partitions leader epochs that cannot be mistaken for the source's. m may be nil.
func (m *TopicMirror) beginEpochs(partitions []Partition) {
	if m == nil {
		return
	}
	for i := range partitions {
		partitions[i].LeaderEpoch = max(m.EpochFloor, m.EndEpoch)
	}
}

// updateMirrorTopic replaces the configs that were copied from the source, keeps the topic's other configs, and adds the
// partitions that the source has gained.
func (t *transaction) updateMirrorTopic(topic *Topic, s SourceTopic) Outcome {
	if !topic.HasCopied(s.Configs) {
		configs := map[string]string{}
		maps.Copy(configs, topic.Configs)
		maps.DeleteFunc(configs, func(name, _ string) bool { return slices.Contains(topic.Mirror.Copied, name) })
		maps.Copy(configs, s.Configs)

		changed, m := t.editMirrorTopic(topic)
		changed.Configs = configs
		changed.ConfigVersion = t.versionAfter(topic.ConfigVersion)
		m.Copied = sortedKeys(s.Configs)
		t.put(changed)
	}

	if int(s.Partitions) <= len(topic.Partitions) {
		return Outcome{}
	}
	return t.addPartitions(&NewPartitions{Topic: s.Name, Count: s.Partitions}, new(int64))
}

// HasCopied reports whether configs equals the set of configs that the mirror topic has copied from the source.
func (t *Topic) HasCopied(configs map[string]string) bool {
	return len(configs) == len(t.Mirror.Copied) && t.altersCopied(configs) == ""
}

// altersCopied returns the name of a copied config that configs changes or removes, or "" if there is none.
func (t *Topic) altersCopied(configs map[string]string) string {
	for _, name := range t.Mirror.Copied {
		if value, set := configs[name]; !set || value != t.Configs[name] {
			return name
		}
	}
	return ""
}

// editMirrorTopic returns copies of a topic and its TopicMirror, for the caller to modify and pass to put.
func (*transaction) editMirrorTopic(topic *Topic) (*Topic, *TopicMirror) {
	changed := *topic
	changed.Mirror = new(*topic.Mirror)
	return &changed, changed.Mirror
}

// CheckMirrorConfigs refuses the configs that a mirror topic cannot be given.
func (t *Topic) CheckMirrorConfigs(configs map[string]string) Outcome {
	if !t.Mirroring() {
		return Outcome{}
	}
	if name := cmp.Or(t.altersCopied(configs), t.shadowsCopied(configs)); name != "" {
		return mirrorRefusal("%s of mirror topic %q is the source's: change it there, or first run `millrace mirror promote %[2]s`",
			name, t.Name)
	}
	if config.Tiered(configs) {
		return mirrorRefusal("mirror topic %q cannot be tiered: set %s after `millrace mirror promote %[1]s`", t.Name, config.RemoteStorage)
	}
	return Outcome{}
}

// MirrorTopicRef identifies a mirror topic and the version of its state that the proposer saw.
type MirrorTopicRef struct {
	ID      model.TopicID
	Version uint64  // TopicMirror.Version
	Ends    []int64 // for MirrorPromoted
}

// SetMirrorState changes the state of all its topics or of none. It has one outcome.
type SetMirrorState struct {
	State  MirrorState
	Reason string
	Time   time.Time
	Topics []MirrorTopicRef
	End    bool // Also end the mirror, which requires that no mirror topic is left.
}

func (c SetMirrorState) apply(t *transaction) []byte { return appendOutcomes(nil, []Outcome{c.run(t)}) }

func (c SetMirrorState) run(t *transaction) Outcome {
	promotes := c.State == MirrorPromoted
	named := map[model.TopicID]bool{}
	for _, ref := range c.Topics {
		topic := t.topicByID(ref.ID)
		switch {
		case topic == nil:
			return Outcome{ErrUnknownTopicID, fmt.Sprintf("the topic with id %s was deleted meanwhile", ref.ID)}
		case !topic.Mirroring() || topic.Mirror.Version != ref.Version || named[ref.ID]:
			return Outcome{ErrConflict, fmt.Sprintf("the state of topic %q changed meanwhile", topic.Name)}
		case !topic.Mirror.State.leadsTo(c.State) || (promotes && len(ref.Ends) != len(topic.Partitions)):
			return mirrorRefusal("topic %q is %s and cannot become %s", topic.Name, topic.Mirror.State, c.State)
		}
		named[ref.ID] = true
	}

	if c.End && t.next.Mirror != nil {
		for topic := range t.before.Topics {
			beingPromoted := promotes && named[topic.ID]
			if topic.Mirroring() && !beingPromoted {
				return Outcome{ErrConflict, fmt.Sprintf("topic %q became a mirror topic meanwhile", topic.Name)}
			}
		}
		t.editMirror().Ended = true
	}

	for _, ref := range c.Topics {
		changed, m := t.editMirrorTopic(t.topicByID(ref.ID))
		if m.State == MirrorFollowing {
			m.EndEpoch = changed.raiseEpochs()
		} else if c.State == MirrorFollowing {
			m.EndEpoch = 0
		}

		m.State = c.State
		m.Reason = c.Reason
		m.Version = t.next.Version
		m.Changed = c.Time
		m.Ends = ref.Ends
		t.put(changed)
	}
	return Outcome{}
}

// leadsTo reports whether a topic may go from state s straight to next.
func (s MirrorState) leadsTo(next MirrorState) bool {
	switch s {
	case MirrorFollowing:
		return next == MirrorStopped || next == MirrorSealed
	case MirrorSealed:
		return next != MirrorSealed
	case MirrorStopped:
		return next == MirrorPromoted
	}
	return false
}

// raiseEpochs moves all partitions to one new leader epoch, which fences any copying in progress. t must be a private copy.
func (t *Topic) raiseEpochs() (epoch int32) {
	for _, p := range t.Partitions {
		epoch = max(epoch, p.LeaderEpoch+1)
	}

	t.Partitions = slices.Clone(t.Partitions)
	for i := range t.Partitions {
		t.Partitions[i].LeaderEpoch = epoch
		t.Partitions[i].PartitionEpoch++
	}
	return epoch
}

// haltMirror stops the mirror, so that a cluster restored for a drill does not resume copying from the source.
func (t *transaction) haltMirror() {
	stop := SetMirrorState{State: MirrorStopped, Reason: "this cluster is a drill of a restore"}
	for topic := range t.before.Topics {
		if topic.Mirroring() && topic.Mirror.State != MirrorStopped {
			stop.Topics = append(stop.Topics, MirrorTopicRef{ID: topic.ID, Version: topic.Mirror.Version})
		}
	}

	stop.run(t)
	t.editMirror().Ended = true
}

// endEmptyMirror ends the mirror if its last mirror topic has been deleted.
func (t *transaction) endEmptyMirror() {
	for topic := range t.before.Topics {
		if topic.Mirroring() && t.topicByID(topic.ID) != nil {
			return
		}
	}
	t.editMirror().Ended = true
}

// MirrorNote is an update to the TopicMirror of one topic.
type MirrorNote struct {
	ID      model.TopicID
	Current time.Time     // Applied only if it is later than the stored time.
	Missed  []OffsetRange // Added to the stored ranges.
	Strays  []OffsetRange // Replaces the stored ranges, unless it is empty.
	// Acknowledged raises the stored offset of each partition; it never lowers one.
	Acknowledged []int64
}

// NoteMirror records findings that must survive the failure of the node that made them. It has no outcomes.
type NoteMirror struct {
	Topics   []MirrorNote
	Fenced   map[string]Fence
	Unfenced []string
}

func (c NoteMirror) apply(t *transaction) []byte {
	for _, note := range c.Topics {
		if topic := t.topicByID(note.ID); topic != nil && topic.Mirror != nil {
			changed, m := t.editMirrorTopic(topic)
			m.merge(note)
			t.put(changed)
		}
	}

	if t.next.Mirror != nil && len(c.Fenced)+len(c.Unfenced) > 0 {
		fences := map[string]Fence{}
		maps.Copy(fences, t.next.Mirror.Fences)
		maps.Copy(fences, c.Fenced)
		for _, name := range c.Unfenced {
			delete(fences, name)
		}
		t.editMirror().Fences = fences
	}
	return appendOutcomes(nil, nil)
}

// merge applies a note to m, which must be a private copy. Its slices are still shared with earlier images, so they are replaced.
func (m *TopicMirror) merge(note MirrorNote) {
	if note.Current.After(m.Current) {
		m.Current = note.Current
	}
	if len(note.Strays) > 0 {
		m.Strays = note.Strays
	}

	if len(note.Acknowledged) > 0 {
		raised := make([]int64, max(len(m.Acknowledged), len(note.Acknowledged)))
		copy(raised, m.Acknowledged)
		for i, offset := range note.Acknowledged {
			raised[i] = max(raised[i], offset)
		}
		m.Acknowledged = raised
	}

	for _, r := range note.Missed {
		// A leader that failed before it had skipped a range reports it again, perhaps longer.
		others := make([]OffsetRange, 0, len(m.Missed)+1)
		for _, old := range m.Missed {
			touches := old.Partition == r.Partition && old.From <= r.To && r.From <= old.To
			if touches {
				r.From, r.To = min(r.From, old.From), max(r.To, old.To)
			} else {
				others = append(others, old)
			}
		}

		excess := max(len(others)+1-missedRangesMax, 0)
		m.Missed = append(others[excess:], r)
	}
}
