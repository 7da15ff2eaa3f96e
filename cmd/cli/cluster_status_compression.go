package cli

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/engine/footprint"
	"millrace/kafka/adminapi"
)

const (
	savingBytesMin  = 16 << 20 // A smaller saving is not worth a line.
	savingsShownMax = 3
)

// adviseOnCompression names the topics that millrace.keep.compressed=auto would shrink most. The leaders sample their disks for it,
// so a check of health does not call it.
func adviseOnCompression(ctx context.Context, s *remote.Session, c *clusterStatus) {
	replicas, topics := map[topicPartition]int64{}, []topicDescription{}
	for _, p := range c.partitions {
		if len(topics) == 0 || topics[len(topics)-1].Topic != p.Topic {
			topics = append(topics, topicDescription{Topic: p.Topic})
		}
		t := &topics[len(topics)-1]
		if slices.ContainsFunc(c.Nodes, func(n nodeStatus) bool { return n.ID == p.Leader && n.State == "up" }) {
			t.Partitions = append(t.Partitions, partitionDescription{Partition: p.Partition, Leader: p.Leader})
		}
		replicas[p.topicPartition] = int64(len(p.Replicas))
	}
	sizes := map[string]footprint.Size{}
	for tp, one := range askFootprints(ctx, s, askLeaders(topics, adminapi.FootprintTag, func(partitionDescription) bool { return true })) {
		sizes[tp.Topic] = sizes[tp.Topic].Plus(footprint.Size{Bytes: one.Bytes * replicas[tp], Packed: one.Packed * replicas[tp]})
	}
	for _, text := range compressionAdvice(sizes) {
		c.notice("%s", text)
	}
}

func compressionAdvice(sizes map[string]footprint.Size) (lines []string) {
	saving := func(topic string) int64 { return sizes[topic].Bytes - sizes[topic].Packed }
	topics := slices.DeleteFunc(slices.Sorted(maps.Keys(sizes)), func(topic string) bool {
		return sizes[topic].Advice(topic) == "" || saving(topic) < savingBytesMin
	})
	slices.SortStableFunc(topics, func(a, b string) int { return cmp.Compare(saving(b), saving(a)) })
	var rest int64
	for i, topic := range topics {
		if s := sizes[topic]; i < savingsShownMax {
			lines = append(lines, fmt.Sprintf("Topic %s is stored decompressed. If its producers' compression were kept, such records would "+
				"take about %s instead of %s on all replicas, and every consumer would need the codec: %s", topic, base.Size(s.Packed), base.Size(s.Bytes), s.Advice(topic)))
		} else {
			rest += saving(topic)
		}
	}
	if rest > 0 {
		lines = append(lines, fmt.Sprintf("About %s could be saved in %s more, which `millrace topic describe` names.",
			base.Size(rest), base.Count(int64(len(topics)-savingsShownMax), "topic")))
	}
	return lines
}
