package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/meta/cluster"
)

// A topic can lack records of the source in two ways. Missed records were deleted by the source before they were copied. Stray
// records were written to the source after the promotion. Neither can be repaired here, so they are reported as faults until
// the operator acknowledges them.

// AcknowledgeRequest names the topics whose missed and stray records are accepted.
type AcknowledgeRequest struct {
	Topics []string `json:"topics"`
	All    bool     `json:"all"`
}

// Acknowledgement answers an AcknowledgeRequest.
type Acknowledgement struct {
	Faults []TopicNote `json:"faults"` // the faults that were cleared
}

// Acknowledge clears the faults for the missed and stray records known so far. Later ones raise new faults. It blocks.
func (s *Service) Acknowledge(ctx context.Context, request AcknowledgeRequest) (Acknowledgement, error) {
	out := Acknowledgement{Faults: []TopicNote{}}
	if request.All == (len(request.Topics) > 0) {
		return out, errTopicsOrAll
	}
	if err := s.catchUp(ctx); err != nil {
		return out, err
	}
	image := s.node.Image()
	if image.Mirror == nil {
		return out, errNoMirror
	}
	for _, name := range request.Topics {
		if t := image.TopicByName([]byte(name)); t == nil || t.Mirror == nil {
			return out, noMirrorTopic(name)
		}
	}
	var command cluster.NoteMirror
	for _, t := range topicsWhere(image, func(t *cluster.Topic) bool { return request.All || slices.Contains(request.Topics, t.Name) }) {
		faults := lossFaults(t.Mirror)
		for _, text := range faults {
			out.Faults = append(out.Faults, TopicNote{t.Name, text})
		}
		if len(faults) > 0 {
			ends := rangeEnds(slices.Concat(t.Mirror.Missed, t.Mirror.Strays))
			command.Topics = append(command.Topics, cluster.MirrorNote{ID: t.ID, Acknowledged: ends})
		}
	}
	if len(command.Topics) == 0 {
		return out, nil
	}
	return out, s.propose(ctx, command)
}

// rangeEnds returns the highest end of the ranges by partition.
func rangeEnds(ranges []cluster.OffsetRange) (ends []int64) {
	for _, r := range ranges {
		for len(ends) <= int(r.Partition) {
			ends = append(ends, 0)
		}
		ends[r.Partition] = max(ends[r.Partition], r.To)
	}
	return ends
}

// lossFaults describes the missed and stray records that are not acknowledged.
func lossFaults(m *cluster.TopicMirror) (faults []string) {
	if missed := m.Unacknowledged(m.Missed); len(missed) > 0 {
		faults = append(faults, missedText(missed))
	}
	if strays := m.Unacknowledged(m.Strays); len(strays) > 0 && m.Reason == forced { // the source's end at that time is unknown
		faults = append(faults, "only the source has these, which the forced promotion left behind or which were written since: "+
			rangesText(strays))
	} else if len(strays) > 0 {
		faults = append(faults, "stray writes, which only the source has: "+rangesText(strays))
	}
	return faults
}

func missedText(missed []cluster.OffsetRange) string {
	return "missed, since the source deleted them before they were copied: " + rangesText(missed)
}

func rangesText(ranges []cluster.OffsetRange) string {
	var texts []string
	for _, r := range ranges {
		texts = append(texts, fmt.Sprintf("offsets %d to %d of partition %d", r.From, r.To-1, r.Partition))
	}
	return someOf(texts)
}

func offsetsIn(ranges []cluster.OffsetRange) (n int64) {
	for _, r := range ranges {
		n += r.To - r.From
	}
	return n
}

// watchStrays records the offsets that the source has beyond the mirrored records of promoted topics.
func (c *controller) watchStrays(ctx context.Context, src *source, md *metadata) error {
	var topics []*cluster.Topic
	var origins []*kmsg.MetadataResponseTopic
	for _, t := range topicsWhere(c.node.Image(), watched) {
		if origin, err := md.origin(t); err == nil {
			topics, origins = append(topics, t), append(origins, origin)
		}
	}
	ends, err := src.offsets(ctx, routesOf(origins...), highWatermark())
	var command cluster.NoteMirror
	for i, t := range topics {
		strays := straysOf(t, len(origins[i].Partitions), ends)
		if slices.Equal(strays, t.Mirror.Strays) {
			continue
		}
		command.Topics = append(command.Topics, cluster.MirrorNote{ID: t.ID, Strays: strays})
		if len(t.Mirror.Unacknowledged(t.Mirror.Strays)) == 0 {
			c.o.Logger.Error("the source has records that the promoted topic lacks; `millrace mirror status` shows their offsets",
				"topic", t.Name)
		}
	}
	if len(command.Topics) > 0 {
		err = errors.Join(err, c.propose(ctx, command))
	}
	return err
}

func straysOf(t *cluster.Topic, partitions int, ends map[topicPartition]int64) (strays []cluster.OffsetRange) {
	known := map[int32]int64{}
	for _, r := range t.Mirror.Strays {
		known[r.Partition] = r.To
	}
	for i := range int32(partitions) {
		r := cluster.OffsetRange{Partition: i, To: max(ends[topicPartition{t.Name, i}], known[i])}
		if int(i) < len(t.Mirror.Ends) {
			r.From = t.Mirror.Ends[i]
		}
		if r.To > r.From {
			strays = append(strays, r)
		}
	}
	return strays
}
