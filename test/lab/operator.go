package lab

import (
	"regexp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// Reassigned reports whether every partition of a reassignment was accepted.
func Reassigned(resp *kmsg.AlterPartitionAssignmentsResponse) bool {
	return resp.ErrorCode == 0 && !slices.ContainsFunc(resp.Topics, func(t kmsg.AlterPartitionAssignmentsResponseTopic) bool {
		return slices.ContainsFunc(t.Partitions,
			func(p kmsg.AlterPartitionAssignmentsResponseTopicPartition) bool { return p.ErrorCode != 0 })
	})
}

// SomeOf returns the ids of up to three of the nodes, in random order.
func SomeOf(perm func(int) []int, nodes []*bt.Node) (ids []int32) {
	for _, i := range perm(len(nodes))[:min(3, len(nodes))] {
		ids = append(ids, nodes[i].ID)
	}
	return ids
}

// AdviceToRejoin matches the exit message that tells the operator to move a node's cluster state away.
var AdviceToRejoin = regexp.MustCompile(`move \S+/meta (away|out of).*$`)

// OldCopy names the fault that restores a node from a backup.
const OldCopy = "old copy"
