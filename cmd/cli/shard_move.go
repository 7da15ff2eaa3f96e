package cli

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
)

func shardMoveCommand(a *base.App) *cobra.Command {
	var (
		client   remote.Flags
		m        dirMove
		throttle rateFlag
		keepFree percentFlag
		asJSON   bool
	)
	cmd := &cobra.Command{
		Use:   "move TOPIC PARTITION DIRECTORY",
		Short: "Move a partition to another data directory of its node",
		Long: `Copy a partition's log to another data directory of the same node, and wait until it is there. The partition stays online.
If the command is interrupted, the move continues. Naming the directory that the partition is in cancels its move.`,
		Example: `  millrace shard move orders 3 /disk2/millrace
  millrace shard move orders 3 /disk2/millrace --node 2 --throttle 50MB`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 3 {
				return base.Usagef("name a partition and where it should go: %s TOPIC PARTITION DIRECTORY", cmd.CommandPath())
			}
			partition, err := strconv.ParseUint(args[1], 10, 31)
			if err != nil {
				return base.Usagef("%q is not the number of a partition", args[1])
			}
			m.topicPartition, m.To = topicPartition{args[0], int32(partition)}, args[2]
			return client.Admin(cmd.Context(), func(ctx context.Context, s *remote.Session) error {
				v, err := readView(ctx, s)
				if err == nil {
					err = m.chooseBroker(v, cmd.Flags().Changed("node"))
				}
				if err == nil {
					err = m.plan(readDirView(ctx, s, m.Broker), keepFree)
				}
				if err == nil {
					err = relocate(ctx, a, s, v, nil, []dirMove{m}, throttle)
				}
				switch {
				case err != nil:
				case asJSON:
					err = a.PrintJSON(m)
				default:
					_, err = escape.Fprintf(a.Out, "%s is in %s on node %d\n", m.label(), m.To, m.Broker)
				}
				return err
			})
		},
	}
	client.Add(cmd)
	addKeepFree(cmd, &keepFree)
	cmd.Flags().Int32Var(&m.Broker, "node", 0, "`ID` of the node whose replica moves; needed if the partition has several")
	cmd.Flags().Var(&throttle, "throttle", "bytes per second, like 50MB, that the node may copy; removed afterwards")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

// chooseBroker checks the broker that the user has named, or else takes that of the partition's only replica.
func (m *dirMove) chooseBroker(v *clusterView, named bool) error {
	i := slices.IndexFunc(v.partitions, func(p partitionView) bool { return p.topicPartition == m.topicPartition })
	if i < 0 && slices.ContainsFunc(v.partitions, func(p partitionView) bool { return p.Topic == m.Topic }) {
		return fmt.Errorf("topic %s has no partition %d: `millrace topic describe %[1]s` lists them", m.Topic, m.Partition)
	} else if i < 0 {
		return remote.Explain(m.Topic, kerr.UnknownTopicOrPartition)
	}
	switch replicas := v.partitions[i].Replicas; {
	case !named && len(replicas) == 1:
		m.Broker = replicas[0]
	case !named || !slices.Contains(replicas, m.Broker):
		return fmt.Errorf("%s has its replicas on the nodes %v: name one of them with --node", m.label(), replicas)
	}
	return v.checkUp(m.Broker)
}

// plan completes a move of which the replica and the target are known, and checks that the target has room.
func (m *dirMove) plan(view *dirView, keepFree percentFlag) error {
	to, err := view.find(m.Broker, m.To)
	if err != nil {
		return err
	}
	r := view.replicas[m.replica()]
	if r.dir == nil {
		return fmt.Errorf("node %d has %s in no directory that works: see /readyz and the log of that node", m.Broker, m.label())
	}
	m.From, m.To = r.dir.path, to.path
	if r.dir == to {
		return nil
	}
	m.Bytes = r.bytes
	if r.future == to {
		m.Bytes = max(r.bytes-r.futureBytes, 0)
	}
	if room := to.room(keepFree); !to.failed && !to.cordoned && room < m.Bytes { // The broker refuses those itself.
		return fmt.Errorf("%s needs %s, but %s can take only %s and keep %d%% free: choose another directory, or lower --keep-free",
			m.label(), base.Size(m.Bytes), to.path, base.Size(max(room, 0)), keepFree)
	}
	return nil
}
