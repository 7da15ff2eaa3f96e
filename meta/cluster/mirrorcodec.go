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

func appendMirrorSource(dst []byte, s MirrorSource) []byte {
	dst = fields.AppendText(dst, s.ClusterID)
	dst = appendList(dst, s.Addresses, fields.AppendText)
	dst = fields.AppendText(dst, s.ConfigFile)
	dst = fields.AppendText(dst, s.Topics)
	dst = fields.AppendText(dst, s.Exclude)
	return binary.AppendVarint(dst, s.BytesPerSecond)
}

func (r *reader) mirrorSource() MirrorSource {
	return MirrorSource{
		ClusterID:      r.Text(),
		Addresses:      r.texts(),
		ConfigFile:     r.Text(),
		Topics:         r.Text(),
		Exclude:        r.Text(),
		BytesPerSecond: r.Varint(),
	}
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
	dst = binary.AppendVarint(dst, int64(r.Partition))
	dst = binary.AppendVarint(dst, r.From)
	return binary.AppendVarint(dst, r.To)
}

func (r *reader) ranges() []OffsetRange {
	return readList(r, 3, func() OffsetRange {
		return OffsetRange{
			Partition: r.Int32(),
			From:      r.Varint(),
			To:        r.Varint(),
		}
	})
}

func appendFences(dst []byte, fences map[string]Fence) []byte {
	return appendList(dst, sortedKeys(fences), func(dst []byte, name string) []byte {
		dst = fields.AppendText(dst, name)
		dst = fields.AppendBool(dst, fences[name].ACL)
		return fields.AppendText(dst, fences[name].Previous)
	})
}

func (r *reader) fences() map[string]Fence {
	fences := map[string]Fence{}
	for range r.Count(3) {
		name := r.Text()
		fences[name] = Fence{
			ACL:      r.Bool(),
			Previous: r.Text(),
		}
	}
	return fences
}

// AppendCommand implements Command.
func (c StartMirror) AppendCommand(dst []byte) []byte {
	dst = append(dst, kindStartMirror, commandVersion)
	dst = appendMirrorSource(dst, c.MirrorSource)
	dst = appendTime(dst, c.Time)
	return binary.AppendVarint(dst, c.ProducerIDGap)
}

func parseStartMirror(r *reader) StartMirror {
	return StartMirror{
		MirrorSource:  r.mirrorSource(),
		Time:          r.time(),
		ProducerIDGap: r.Varint(),
	}
}

// AppendCommand implements Command.
func (c SyncMirrorTopics) AppendCommand(dst []byte) []byte {
	dst = append(dst, kindSyncMirrorTopics, commandVersion)
	dst = fields.AppendText(dst, c.ClusterID)
	dst = appendTime(dst, c.Time)
	return appendList(dst, c.Topics, appendSourceTopic)
}

func parseSyncMirrorTopics(r *reader) SyncMirrorTopics {
	return SyncMirrorTopics{
		ClusterID: r.Text(),
		Time:      r.time(),
		Topics:    readList(r, 2*topicIDBytes, r.sourceTopic),
	}
}

func appendSourceTopic(dst []byte, s SourceTopic) []byte {
	dst = fields.AppendText(dst, s.Name)
	dst = append(dst, s.ID[:]...)
	dst = binary.AppendVarint(dst, int64(s.Partitions))
	dst = binary.AppendVarint(dst, int64(s.ReplicationFactor))
	dst = appendMap(dst, s.Configs)
	dst = append(dst, s.SourceID[:]...)
	return binary.AppendVarint(dst, int64(s.EpochFloor))
}

func (r *reader) sourceTopic() SourceTopic {
	return SourceTopic{
		NewTopic: NewTopic{
			Name:              r.Text(),
			ID:                r.ID(),
			Partitions:        r.Int32(),
			ReplicationFactor: int16(r.Int32()),
			Configs:           r.strings(),
		},
		SourceID:   r.ID(),
		EpochFloor: r.Int32(),
	}
}

// AppendCommand implements Command.
func (c SetMirrorState) AppendCommand(dst []byte) []byte {
	dst = append(dst, kindSetMirrorState, commandVersion)
	dst = append(dst, byte(c.State))
	dst = fields.AppendText(dst, c.Reason)
	dst = appendTime(dst, c.Time)
	dst = appendList(dst, c.Topics, appendMirrorTopicRef)
	return fields.AppendBool(dst, c.End)
}

func parseSetMirrorState(r *reader) SetMirrorState {
	return SetMirrorState{
		State:  r.mirrorState(),
		Reason: r.Text(),
		Time:   r.time(),
		Topics: readList(r, topicIDBytes, r.mirrorTopicRef),
		End:    r.Bool(),
	}
}

func appendMirrorTopicRef(dst []byte, ref MirrorTopicRef) []byte {
	dst = append(dst, ref.ID[:]...)
	dst = binary.AppendUvarint(dst, ref.Version)
	return appendOffsets(dst, ref.Ends)
}

func (r *reader) mirrorTopicRef() MirrorTopicRef {
	return MirrorTopicRef{
		ID:      r.ID(),
		Version: r.Uvarint(),
		Ends:    r.offsets(),
	}
}

// AppendCommand implements Command.
func (c NoteMirror) AppendCommand(dst []byte) []byte {
	dst = append(dst, kindNoteMirror, commandVersion)
	dst = appendList(dst, c.Topics, appendMirrorNote)
	dst = appendFences(dst, c.Fenced)
	return appendList(dst, c.Unfenced, fields.AppendText)
}

func parseNoteMirror(r *reader) NoteMirror {
	return NoteMirror{
		Topics:   readList(r, topicIDBytes, r.mirrorNote),
		Fenced:   r.fences(),
		Unfenced: r.texts(),
	}
}

func appendMirrorNote(dst []byte, n MirrorNote) []byte {
	dst = append(dst, n.ID[:]...)
	dst = appendTime(dst, n.Current)
	dst = appendList(dst, n.Missed, appendRange)
	dst = appendList(dst, n.Strays, appendRange)
	return appendOffsets(dst, n.Acknowledged)
}

func (r *reader) mirrorNote() MirrorNote {
	return MirrorNote{
		ID:           r.ID(),
		Current:      r.time(),
		Missed:       r.ranges(),
		Strays:       r.ranges(),
		Acknowledged: r.offsets(),
	}
}

// AppendCommand implements Command.
func (c SyncMirrorAccess) AppendCommand(dst []byte) []byte {
	dst = append(dst, kindSyncMirrorAccess, commandVersion)
	dst = fields.AppendText(dst, c.ClusterID)
	dst = appendList(dst, c.ACLs, appendRule)
	dst = appendQuotaTable(dst, c.Quotas)
	dst = fields.AppendBool(dst, c.KeepACLs)
	return fields.AppendBool(dst, c.KeepQuotas)
}

func parseSyncMirrorAccess(r *reader) SyncMirrorAccess {
	return SyncMirrorAccess{
		ClusterID:  r.Text(),
		ACLs:       r.rules(),
		Quotas:     r.quotaTable(),
		KeepACLs:   r.Bool(),
		KeepQuotas: r.Bool(),
	}
}

// appendMirror writes the mirror's part of a snapshot.
func appendMirror(dst []byte, i *Image) []byte {
	m := i.Mirror
	dst = fields.AppendBool(dst, m != nil)
	if m == nil {
		return dst
	}

	dst = binary.AppendVarint(dst, i.producerIDFloor)
	dst = appendMirrorSource(dst, m.MirrorSource)
	dst = appendTime(dst, m.Started)
	dst = fields.AppendBool(dst, m.Ended)
	dst = appendFences(dst, m.Fences)
	dst = appendList(dst, m.acls, appendRule)
	dst = appendQuotaTable(dst, m.quotas)

	var topics []*Topic
	for t := range i.Topics {
		if t.Mirror != nil {
			topics = append(topics, t)
		}
	}
	return appendList(dst, topics, func(dst []byte, t *Topic) []byte {
		dst = append(dst, t.ID[:]...)
		return appendTopicMirror(dst, t.Mirror)
	})
}

// mirror reads what appendMirror wrote into an image that has its topics and is not yet published.
func (r *reader) mirror(i *Image) {
	if !r.Bool() {
		return
	}

	i.producerIDFloor = r.Varint()
	i.Mirror = &Mirror{
		MirrorSource: r.mirrorSource(),
		Started:      r.time(),
		Ended:        r.Bool(),
		Fences:       r.fences(),
		acls:         r.rules(),
		quotas:       r.quotaTable(),
	}

	for range r.Count(2 * topicIDBytes) {
		id := model.TopicID(r.ID())
		topic := i.TopicByID(id)
		if topic == nil {
			r.Fail(fmt.Errorf("mirror state of unknown topic %s", id))
			return
		}
		topic.Mirror = r.topicMirror()
	}
}

func appendTopicMirror(dst []byte, m *TopicMirror) []byte {
	dst = append(dst, m.SourceID[:]...)
	dst = append(dst, byte(m.State))
	dst = fields.AppendText(dst, m.Reason)
	dst = binary.AppendUvarint(dst, m.Version)
	dst = appendTime(dst, m.Changed)
	dst = binary.AppendVarint(dst, int64(m.EpochFloor))
	dst = binary.AppendVarint(dst, int64(m.EndEpoch))
	dst = appendList(dst, m.Copied, fields.AppendText)
	dst = appendTime(dst, m.Current)
	dst = appendList(dst, m.Missed, appendRange)
	dst = appendOffsets(dst, m.Ends)
	dst = appendList(dst, m.Strays, appendRange)
	return appendOffsets(dst, m.Acknowledged)
}

func (r *reader) topicMirror() *TopicMirror {
	return &TopicMirror{
		SourceID:     r.ID(),
		State:        r.mirrorState(),
		Reason:       r.Text(),
		Version:      r.Uvarint(),
		Changed:      r.time(),
		EpochFloor:   r.Int32(),
		EndEpoch:     r.Int32(),
		Copied:       r.texts(),
		Current:      r.time(),
		Missed:       r.ranges(),
		Ends:         r.offsets(),
		Strays:       r.ranges(),
		Acknowledged: r.offsets(),
	}
}
