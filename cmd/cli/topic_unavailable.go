package cli

import (
	"context"
	"fmt"
	"io"
	"slices"

	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
)

// explainUnavailable fills in the reason for each partition that has no leader or returned no offsets. It queries the cluster
// only if there is such a partition.
func explainUnavailable(ctx context.Context, s *remote.Session, topics []topicDescription) {
	rows := map[topicPartition]*partitionDescription{}
	for _, t := range topics {
		for i, p := range t.Partitions {
			if p.Leader < 0 || p.EndOffset < 0 {
				rows[topicPartition{t.Topic, p.Partition}] = &t.Partitions[i]
			}
		}
	}
	if len(rows) == 0 {
		return
	}
	v, _ := readView(ctx, s) // The view is usable even if listing reassignments was refused.
	if v == nil {
		return
	}
	for _, p := range v.partitions {
		if row := rows[p.topicPartition]; row != nil {
			row.Unavailable = v.whyUnavailable(p)
			if v.controller < 0 { // the leader does not answer, and no other can be elected
				row.Leader = -1
			}
		}
	}
}

func (v *clusterView) whyUnavailable(p partitionView) string {
	eligible := slices.Concat(p.ISR, p.ELR)
	unclean := fmt.Sprintf("`millrace topic elect %s --unclean` shows what the other replicas have", p.Topic)
	switch absent := slices.DeleteFunc(slices.Clone(p.lastKnownELR), v.up); {
	case v.controller < 0:
		return "the broker has no contact with a controller, so no leader can be elected; see `millrace cluster status`"
	case p.Leader >= 0:
		return fmt.Sprintf("its leader, node %d, gave no offsets; if that lasts, see `millrace cluster status` and that node's log",
			p.Leader)
	case slices.ContainsFunc(eligible, v.up):
		return fmt.Sprintf("no leader: the eligible replicas %v cannot open their logs; see those nodes' logs", eligible)
	case len(eligible) > 0:
		return fmt.Sprintf("no leader: only the replicas %v have all records, and their nodes are down; start one. "+
			"If they are lost, %s", eligible, unclean)
	case len(absent) > 0:
		return fmt.Sprintf("no leader: every replica may have lost records, "+
			"and the longest log is chosen when the nodes %v are back. If they are lost, %s", absent, unclean)
	}
	return "no leader: no replica is known to have all records; " + unclean
}

// writeUnavailable prints each reason once, with its partitions.
func writeUnavailable(w io.Writer, partitions []partitionDescription) {
	var reasons []string
	affected := map[string][]int32{}
	for _, p := range partitions {
		if p.Unavailable == "" {
			continue
		}
		if affected[p.Unavailable] == nil {
			reasons = append(reasons, p.Unavailable)
		}
		affected[p.Unavailable] = append(affected[p.Unavailable], p.Partition)
	}
	for _, reason := range reasons {
		escape.Fprintf(w, "partitions %v: %s\n", affected[reason], reason)
	}
}
