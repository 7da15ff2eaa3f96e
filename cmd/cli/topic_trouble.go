package cli

import (
	"context"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"millrace/cmd/cli/remote"
)

// troubleFlags select partitions by their state in cluster status, under the names that kafka-topics has for them.
type troubleFlags map[string]*bool // by state

func addTroubleFlags(cmd *cobra.Command) troubleFlags {
	flag := func(name, what string) *bool { return cmd.Flags().Bool(name, false, "only partitions "+what) }
	return troubleFlags{
		stateOffline:         flag("unavailable-partitions", "that have no leader"),
		stateUnderReplicated: flag("under-replicated-partitions", "with a replica that is out of sync"),
		stateUnderMinISR:     flag("under-min-isr-partitions", "with fewer replicas in sync than min.insync.replicas"),
		stateAtMinISR:        flag("at-min-isr-partitions", "that are under-replicated, with just min.insync.replicas in sync"),
	}
}

func (f troubleFlags) given() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(f)), func(set *bool) bool { return *set })
}

// selects reports whether any of the flags applies to a partition. As in Kafka, one that is offline is also under-replicated and
// under its minimum.
func (f troubleFlags) selects(p partitionStatus) bool {
	return slices.ContainsFunc(p.States, func(state string) bool {
		if state == stateOffline {
			return *f[stateOffline] || *f[stateUnderReplicated] || *f[stateUnderMinISR]
		}
		return f[state] != nil && *f[state]
	})
}

// partitions returns the selected partitions of each topic that has any, in ascending order.
func (f troubleFlags) partitions(ctx context.Context, adm *remote.Session) (map[string][]int32, error) {
	status, err := readStatus(ctx, adm)
	if err != nil {
		return nil, err
	}

	selected := map[string][]int32{}
	for _, p := range status.Affected {
		if f.selects(p) {
			selected[p.Topic] = append(selected[p.Topic], p.Partition)
		}
	}
	for _, partitions := range selected {
		slices.Sort(partitions)
	}
	return selected, nil
}
