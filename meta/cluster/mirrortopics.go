package cluster

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"millrace/engine/model"
	"millrace/meta/config"
)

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
	t.normalizeAll() // min.insync.replicas may have changed
	return result
}

// createMirrorTopic creates a topic that follows s, with all its configs marked as copied. It refuses a name that exists here.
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
// partitions that the source has gained. The new configs stay even if the partitions are refused.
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
