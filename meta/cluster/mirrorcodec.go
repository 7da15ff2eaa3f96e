package cluster

import (
	"encoding/binary"
	"fmt"

	"millrace/engine/model"
	"millrace/internal/fields"
)

// The kinds of the mirror's commands, from LevelMirror on.
const (
	kindStartMirror      byte = 30
	kindSyncMirrorTopics byte = 31
	kindSetMirrorState   byte = 32
	kindNoteMirror       byte = 33
	kindSyncMirrorAccess byte = 34
)

const topicIDBytes = len(model.TopicID{})

func (r *reader) texts() []string { return readList(r, 1, r.Text) }

func appendMirrorSource(dst []byte, s MirrorSource) []byte {
	dst = appendList(fields.AppendText(dst, s.ClusterID), s.Addresses, fields.AppendText)
	dst = fields.AppendText(fields.AppendText(fields.AppendText(dst, s.ConfigFile), s.Topics), s.Exclude)
	return binary.AppendVarint(dst, s.BytesPerSecond)
}

func (r *reader) mirrorSource() MirrorSource {
	return MirrorSource{r.Text(), r.texts(), r.Text(), r.Text(), r.Text(), r.Varint()}
}

func (r *reader) mirrorState() MirrorState {
	s := MirrorState(r.Byte())
	if s < MirrorFollowing || s > MirrorPromoted {
		r.Fail(fmt.Errorf("mirror state %d", uint8(s)))
	}
	return s
}

func appendOffsets(dst []byte, offsets []int64) []byte {
	return appendList(dst, offsets, binary.AppendVarint)
}

func (r *reader) offsets() []int64 { return readList(r, 1, r.Varint) }

func appendRange(dst []byte, r OffsetRange) []byte {
	return binary.AppendVarint(binary.AppendVarint(binary.AppendVarint(dst, int64(r.Partition)), r.From), r.To)
}

func (r *reader) ranges() []OffsetRange {
	return readList(r, 3, func() OffsetRange { return OffsetRange{r.Int32(), r.Varint(), r.Varint()} })
}

func appendFences(dst []byte, fences map[string]Fence) []byte {
	return appendList(dst, sortedKeys(fences), func(dst []byte, name string) []byte {
		return fields.AppendText(fields.AppendBool(fields.AppendText(dst, name), fences[name].ACL), fences[name].Previous)
	})
}

func (r *reader) fences() map[string]Fence {
	fences := map[string]Fence{}
	for range r.Count(3) {
		name := r.Text()
		fences[name] = Fence{r.Bool(), r.Text()}
	}
	return fences
}

func (r *reader) quotaTable() map[QuotaEntity]Quotas {
	table := map[QuotaEntity]Quotas{}
	for range r.Count(int(quotaParts) + 1) {
		e, quotas := r.quotaEntity(), Quotas{}
		for _, s := range r.quotaSettings() {
			if s.Key >= quotaKeys {
				r.Fail(fmt.Errorf("quota %d is unknown", s.Key))
				return nil
			}
			quotas[s.Key] = s.Value
		}
		table[e] = quotas
	}
	return table
}

// AppendCommand implements Command.
func (c StartMirror) AppendCommand(dst []byte) []byte {
	dst = appendMirrorSource(append(dst, kindStartMirror, commandVersion), c.MirrorSource)
	return binary.AppendVarint(appendTime(dst, c.Time), c.ProducerIDGap)
}

func parseStartMirror(r *reader) StartMirror {
	return StartMirror{r.mirrorSource(), r.time(), r.Varint()}
}

// AppendCommand implements Command.
func (c SyncMirrorTopics) AppendCommand(dst []byte) []byte {
	dst = appendTime(fields.AppendText(append(dst, kindSyncMirrorTopics, commandVersion), c.ClusterID), c.Time)
	return appendList(dst, c.Topics, func(dst []byte, s SourceTopic) []byte {
		dst = append(fields.AppendText(dst, s.Name), s.ID[:]...)
		dst = binary.AppendVarint(binary.AppendVarint(dst, int64(s.Partitions)), int64(s.ReplicationFactor))
		return binary.AppendVarint(append(appendMap(dst, s.Configs), s.SourceID[:]...), int64(s.EpochFloor))
	})
}

func parseSyncMirrorTopics(r *reader) SyncMirrorTopics {
	return SyncMirrorTopics{r.Text(), r.time(), readList(r, 2*topicIDBytes, func() SourceTopic {
		topic := NewTopic{Name: r.Text(), ID: r.ID(), Partitions: r.Int32(), ReplicationFactor: int16(r.Int32()), Configs: r.strings()}
		return SourceTopic{topic, r.ID(), r.Int32()}
	})}
}

// AppendCommand implements Command.
func (c SetMirrorState) AppendCommand(dst []byte) []byte {
	dst = appendTime(fields.AppendText(append(dst, kindSetMirrorState, commandVersion, byte(c.State)), c.Reason), c.Time)
	return fields.AppendBool(appendList(dst, c.Topics, func(dst []byte, ref MirrorTopicRef) []byte {
		return appendOffsets(binary.AppendUvarint(append(dst, ref.ID[:]...), ref.Version), ref.Ends)
	}), c.End)
}

func parseSetMirrorState(r *reader) SetMirrorState {
	return SetMirrorState{r.mirrorState(), r.Text(), r.time(), readList(r, topicIDBytes, func() MirrorTopicRef {
		return MirrorTopicRef{r.ID(), r.Uvarint(), r.offsets()}
	}), r.Bool()}
}

// AppendCommand implements Command.
func (c NoteMirror) AppendCommand(dst []byte) []byte {
	dst = appendList(append(dst, kindNoteMirror, commandVersion), c.Topics, func(dst []byte, n MirrorNote) []byte {
		dst = appendList(appendTime(append(dst, n.ID[:]...), n.Current), n.Missed, appendRange)
		return appendOffsets(appendList(dst, n.Strays, appendRange), n.Acknowledged)
	})
	return appendList(appendFences(dst, c.Fenced), c.Unfenced, fields.AppendText)
}

func parseNoteMirror(r *reader) NoteMirror {
	return NoteMirror{readList(r, topicIDBytes, func() MirrorNote {
		return MirrorNote{r.ID(), r.time(), r.ranges(), r.ranges(), r.offsets()}
	}), r.fences(), r.texts()}
}

// AppendCommand implements Command.
func (c SyncMirrorAccess) AppendCommand(dst []byte) []byte {
	dst = appendList(fields.AppendText(append(dst, kindSyncMirrorAccess, commandVersion), c.ClusterID), c.ACLs, appendRule)
	return fields.AppendBool(fields.AppendBool(appendQuotaTable(dst, c.Quotas), c.KeepACLs), c.KeepQuotas)
}

func parseSyncMirrorAccess(r *reader) SyncMirrorAccess {
	return SyncMirrorAccess{r.Text(), r.rules(), r.quotaTable(), r.Bool(), r.Bool()}
}

// appendMirror writes the mirror's part of a snapshot.
func appendMirror(dst []byte, i *Image) []byte {
	m := i.Mirror
	dst = fields.AppendBool(dst, m != nil)
	if m == nil {
		return dst
	}
	dst = appendMirrorSource(binary.AppendVarint(dst, i.producerIDFloor), m.MirrorSource)
	dst = appendFences(fields.AppendBool(appendTime(dst, m.Started), m.Ended), m.Fences)
	dst = appendQuotaTable(appendList(dst, m.acls, appendRule), m.quotas)
	var topics []*Topic
	for t := range i.Topics {
		if t.Mirror != nil {
			topics = append(topics, t)
		}
	}
	return appendList(dst, topics, func(dst []byte, t *Topic) []byte {
		m := t.Mirror
		dst = append(append(append(dst, t.ID[:]...), m.SourceID[:]...), byte(m.State))
		dst = appendTime(binary.AppendUvarint(fields.AppendText(dst, m.Reason), m.Version), m.Changed)
		dst = binary.AppendVarint(binary.AppendVarint(dst, int64(m.EpochFloor)), int64(m.EndEpoch))
		dst = appendTime(appendList(dst, m.Copied, fields.AppendText), m.Current)
		dst = appendOffsets(appendList(dst, m.Missed, appendRange), m.Ends)
		return appendOffsets(appendList(dst, m.Strays, appendRange), m.Acknowledged)
	})
}

func (r *reader) mirror(i *Image) {
	if !r.Bool() {
		return
	}
	i.producerIDFloor = r.Varint()
	i.Mirror = &Mirror{r.mirrorSource(), r.time(), r.Bool(), r.fences(), r.rules(), r.quotaTable()}
	for range r.Count(2 * topicIDBytes) {
		id := model.TopicID(r.ID())
		topic := i.TopicByID(id)
		if topic == nil {
			r.Fail(fmt.Errorf("mirror state of unknown topic %s", id))
			return
		}
		topic.Mirror = &TopicMirror{r.ID(), r.mirrorState(), r.Text(), r.Uvarint(), r.time(), r.Int32(), r.Int32(), r.texts(), r.time(),
			r.ranges(), r.offsets(), r.ranges(), r.offsets()}
	}
}
