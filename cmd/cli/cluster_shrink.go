package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
)

// shrunkNodesMin is the smallest cluster that tolerates a failure.
const shrunkNodesMin = 3

type shrinkFlags struct {
	keep       []string
	throttle   rateFlag
	room       roomFlags
	moveOnly   bool
	dryRun     bool
	ifResolves string
	optional   string
}

func clusterShrinkCommand(a *base.App) *cobra.Command {
	var (
		client remote.Flags
		f      shrinkFlags
	)
	cmd := &cobra.Command{
		Use:   "shrink --keep HOST:PORT,...",
		Short: "Remove all nodes but the listed ones",
		Long: `Like cluster remove, for every node whose peer address is not in --keep. If there is none, it does nothing, so a deployment
tool can run it at every change: with --move-only before it stops nodes, and without afterwards. At least three nodes must
stay, and no replication factor is lowered.`,
		Example: "  millrace cluster shrink --keep a:9093,b:9093,c:9093 --move-only --throttle 50MB",
		Args:    base.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if len(f.keep) == 0 {
				return base.Usagef("list the nodes that stay with --keep; `millrace cluster status` shows their peer addresses")
			}
			if err := base.RefuseEmpty(cmd, "if-resolves", "optional-unless"); err != nil {
				return err
			}
			if f.ifResolves != "" {
				_, err := net.DefaultResolver.LookupHost(cmd.Context(), f.ifResolves)
				if lookup, ok := errors.AsType[*net.DNSError](err); ok && lookup.IsNotFound {
					_, err = fmt.Fprintf(a.Out, "nothing to do: there is no host %q\n", f.ifResolves)
					return err
				} else if err != nil {
					return fmt.Errorf("--if-resolves: %w", err)
				}
			}
			if f.optional != "" {
				if due, err := shrinkIsDue(cmd.Context(), a, &client, f); !due {
					return err
				}
			}
			return client.Admin(cmd.Context(), func(ctx context.Context, s *remote.Session) error { return shrink(ctx, a, s, f) })
		},
	}
	client.Add(cmd)
	f.throttle.add(cmd)
	f.room.add(cmd)
	cmd.Flags().StringSliceVar(&f.keep, "keep", nil, "the peer addresses of the nodes that stay, as `HOST:PORT,...`")
	cmd.Flags().BoolVar(&f.moveOnly, "move-only", false, "move the replicas away, and leave the nodes running")
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "only show the moves")
	cmd.Flags().StringVar(&f.ifResolves, "if-resolves", "", "do nothing, not even connect, if DNS says that `HOST` does not exist")
	cmd.Flags().StringVar(&f.optional, "optional-unless", "",
		"unless `FILE` exists, do nothing if the cluster does not answer or none of its surplus nodes is running")
	return cmd
}

// shrinkIsDue reports whether a node is about to be stopped: the caller's file says so, or the cluster has a surplus node that
// runs. Any other change must not depend on the cluster, since it may be meant to fix it.
func shrinkIsDue(parent context.Context, a *base.App, client *remote.Flags, f shrinkFlags) (due bool, _ error) {
	if expected, err := exists(f.optional); expected || err != nil {
		return expected, err
	}
	ctx, stop := base.Interruptible(parent)
	defer stop()
	err := client.Admin(ctx, func(ctx context.Context, s *remote.Session) error {
		q, err := s.Quorum(ctx)
		if err != nil {
			return err
		}
		v, err := currentView(ctx, s)
		if err != nil {
			return err
		}
		for id, address := range q.Peers {
			due = due || v.up(id) && !slices.ContainsFunc(f.keep, sameAddress(address))
		}
		return nil
	})
	switch {
	case ctx.Err() != nil:
		return false, errors.New("interrupted")
	case err != nil:
		escape.Fprintf(a.Out, "nothing to do: no scale-down is expected, and the cluster cannot be asked: %s\n", err.Error())
	case !due:
		fmt.Fprintln(a.Out, "nothing to do: no surplus node is running")
	}
	return due, nil
}

func sameAddress(peer string) func(listed string) bool {
	return func(listed string) bool { return strings.EqualFold(strings.TrimSpace(listed), peer) }
}

func shrink(ctx context.Context, a *base.App, s *remote.Session, f shrinkFlags) error {
	q, err := s.Quorum(ctx)
	if err != nil {
		return err
	}
	leaving, err := surplusNodes(q.Peers, f.keep)
	if err != nil {
		return err
	}
	for _, id := range leaving {
		r := removal{Node: id, throttle: f.throttle, room: f.room, closed: leaving, moveOnly: true, dryRun: f.dryRun}
		if err := remove(ctx, a, s, &r); err != nil {
			return err
		}
		if f.dryRun { // The first plan empties all the nodes.
			_, err = fmt.Fprintf(a.Out, "would empty the nodes %v\n", leaving)
			return err
		}
	}
	// Take the nodes in the order in which they stop: one may wait until another's seat as a voter has been filled.
	for len(leaving) > 0 && !f.moveOnly {
		var stopped int32
		if err := await(ctx, a, func() (string, bool, error) {
			v, err := readView(ctx, s)
			if err != nil {
				return "", false, err
			}
			if down := slices.DeleteFunc(slices.Clone(leaving), v.up); len(down) > 0 {
				stopped = down[0]
				return "", true, nil
			}
			return fmt.Sprintf("the nodes %v have no replicas left: stop them now; waiting", leaving), false, nil
		}); err != nil {
			return err
		}
		if err := remove(ctx, a, s, &removal{Node: stopped, throttle: f.throttle, room: f.room, closed: leaving}); err != nil {
			return err
		}
		fmt.Fprintf(a.Out, "removed node %d\n", stopped)
		leaving = except(leaving, stopped)
	}
	_, err = fmt.Fprintln(a.Out, "only the listed nodes have replicas")
	return err
}

// surplusNodes returns the members whose peer address is not in keep. A listed address need not be a member's, as that node may
// be about to join. But nothing is removed then, because a misspelled address would cost the cluster a node that was to stay.
func surplusNodes(peers map[int32]string, keep []string) (surplus []int32, err error) {
	unknown := slices.Clone(keep)
	for _, id := range slices.Sorted(maps.Keys(peers)) {
		same := sameAddress(peers[id])
		if unknown = slices.DeleteFunc(unknown, same); !slices.ContainsFunc(keep, same) {
			surplus = append(surplus, id)
		}
	}
	switch staying := len(peers) - len(surplus); {
	case len(surplus) == 0:
	case len(unknown) > 0:
		return nil, fmt.Errorf("no node has the peer address %q of --keep, so nothing was removed; "+
			"`millrace cluster status` shows the addresses", unknown[0])
	case staying < shrunkNodesMin:
		return nil, fmt.Errorf("only %s would stay, and a cluster needs %d to survive a failure: keep more, "+
			"or use `millrace cluster remove`", base.Count(int64(staying), "node"), shrunkNodesMin)
	}
	return surplus, nil
}
