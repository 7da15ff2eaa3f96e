package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
)

// removal is one run of cluster remove.
type removal struct {
	Node     int32  `json:"node"`
	Executed bool   `json:"executed"`
	Moves    []move `json:"moves"`

	throttle                           rateFlag
	room                               roomFlags
	lower, loseDamaged, dryRun, asJSON bool

	closed   []int32 // These nodes leave too, and one plan empties them all.
	moveOnly bool    // The node stays registered and may keep running.
}

func clusterRemoveCommand(a *base.App) *cobra.Command {
	var client remote.Flags
	r := removal{Moves: []move{}}
	cmd := &cobra.Command{
		Use:   "remove ID",
		Short: "Remove a node from the cluster permanently",
		Long: `Move a node's replicas to the other brokers, have them verified there, wait for you to stop it, then unregister it and take it
out of Raft. The node may already be down. If the command is interrupted, repeat it.

If the other brokers lack disk space or memory for the replicas, it says how much and moves nothing.`,
		Example: "  millrace cluster remove 4 --throttle 50MB",
		RunE: func(cmd *cobra.Command, args []string) error {
			id, err := strconv.ParseUint(strings.Join(args, " "), 10, 31)
			if err != nil {
				return base.Usagef("name one node by its id: %s ID; `millrace cluster status` lists them", cmd.CommandPath())
			}
			r.Node = int32(id)
			return client.Admin(cmd.Context(), func(ctx context.Context, s *remote.Session) error {
				err := remove(ctx, a, s, &r)
				switch {
				case err != nil:
				case r.asJSON:
					err = a.PrintJSON(r)
				case r.dryRun:
					_, err = fmt.Fprintf(a.Out, "would remove node %d\n", id)
				default:
					_, err = fmt.Fprintf(a.Out, "removed node %d\n", id)
				}
				return err
			})
		},
	}
	client.Add(cmd)
	r.throttle.add(cmd)
	r.room.add(cmd)
	cmd.Flags().BoolVar(&r.lower, "lower-replication-factor", false, "drop the replicas for which no other broker is left")
	cmd.Flags().BoolVar(&r.loseDamaged, "lose-damaged-records", false, "remove a node that is down even if it may have the only intact copy of a record")
	cmd.Flags().BoolVar(&r.dryRun, "dry-run", false, "only show the moves")
	cmd.Flags().BoolVar(&r.asJSON, "json", false, "print JSON")
	return cmd
}

// remove moves the node's replicas away and unregisters it. It plans again after each step, because new topics may get replicas
// on the node as long as it runs.
func remove(ctx context.Context, a *base.App, s *remote.Session, r *removal) error {
	verified := false             // The node has stopped after all its logs were verified elsewhere.
	refusing := map[string]bool{} // the directories that have caused a new plan
	for first := true; ; first = false {
		pl, err := newPlanner(ctx, s, planOptions{roomFlags: r.room})
		if err != nil {
			return err
		}
		q, err := s.Quorum(ctx)
		if err != nil {
			return err
		}
		if first && !slices.ContainsFunc(nodeStatuses(pl.clusterView, q, nil), func(n nodeStatus) bool { return n.ID == r.Node }) {
			return fmt.Errorf("the cluster has no node %d (it may already be removed); `millrace cluster status` lists its nodes", r.Node)
		}
		moves, err := r.plan(pl, q)
		r.Moves = append(r.Moves, moves...)
		if len(moves) > 0 && !r.asJSON {
			err = a.Table(func(w *tabwriter.Writer) { writeMoves(w, moves) })
		}
		if first && err == nil && !r.dryRun {
			err = closeToHealing(ctx, a, s, pl.clusterView, append([]int32{r.Node}, r.closed...))
		}
		switch {
		case err != nil || r.dryRun:
			return err
		case first || len(moves) > 0:
			err = relocate(ctx, a, s, pl.clusterView, moves, pl.arrivals(), r.throttle)
			if cancelled, ok := errors.AsType[*copiesCancelledError](err); ok && !refusing[cancelled.dir.name()] {
				refusing[cancelled.dir.name()] = true
				escape.Fprintf(a.Err, "%v\nplanning again\n", cancelled)
				err = nil
			}
		case r.moveOnly:
			return awaitVerified(ctx, a, s, r.Node, "")
		case pl.up(r.Node):
			if err := awaitVerified(ctx, a, s, r.Node, ""); err != nil {
				return err
			}
			verified = true
			err = await(ctx, a, func() (string, bool, error) {
				if v, err := readView(ctx, s); err != nil || !v.up(r.Node) || slices.ContainsFunc(v.partitions, r.holds) {
					return "", true, err
				}
				return fmt.Sprintf("node %d has no replicas left: stop it now; waiting", r.Node), false, nil
			})
		default:
			if !verified && !r.loseDamaged {
				if err := checkNotNeeded(ctx, s, pl.clusterView, r.Node); err != nil {
					return err
				}
			}
			r.Executed = true
			return unregister(ctx, a, s, r.Node, q)
		}
		if err != nil {
			return err
		}
	}
}

func (r *removal) holds(p partitionView) bool {
	return slices.ContainsFunc(p.Replicas, func(id int32) bool { return id == r.Node || slices.Contains(r.closed, id) })
}

func (r *removal) plan(pl *planner, q *remote.QuorumView) ([]move, error) {
	voters := remote.MemberIDs(q.CurrentVoters)
	others := except(voters, r.Node)
	switch down := slices.DeleteFunc(slices.Clone(others), pl.up); {
	case len(others) == 0:
		return nil, fmt.Errorf("node %d is the only voter, so removing it would stop the cluster: "+
			"grow the cluster to three nodes first", r.Node)
	case pl.up(r.Node) && !r.moveOnly && len(others)-len(down) <= len(voters)/2:
		return nil, fmt.Errorf("the voters %v would have no majority once node %d stops: start or remove %v first", voters, r.Node, down)
	}
	short := pl.Evacuate(append([]int32{r.Node}, r.closed...)...)
	moves, err := pl.moves(r.holds)
	if err != nil {
		return nil, err
	}
	for i, p := range pl.partitions {
		switch to := pl.Replicas(i); {
		case !r.holds(p):
		case !slices.ContainsFunc(to, pl.up):
			return nil, fmt.Errorf("no running broker can take %s from node %d: start or add one first", p.label(), r.Node)
		case len(to) < len(p.target()) && len(except(slices.Collect(maps.Keys(pl.maintenance)), p.target()...)) > 0:
			return nil, fmt.Errorf("only a node in maintenance could take %s: run `millrace cluster maintenance end` first", p.label())
		case len(to) < len(p.target()) && r.closed != nil:
			return nil, fmt.Errorf("%s has %d replicas, for which too few nodes would stay: keep more nodes, "+
				"or run `millrace topic alter %s --replication-factor N` first", p.label(), len(p.target()), p.Topic)
		case len(to) < len(p.target()) && !r.lower:
			return nil, fmt.Errorf("%s would go from %d replicas to %d, since no other broker can take one: add a node first, "+
				"or pass --lower-replication-factor", p.label(), len(p.target()), len(to))
		}
	}
	if err := pl.refusal(short); err != nil {
		return nil, err
	}
	return moves, nil
}

func unregister(ctx context.Context, a *base.App, s *remote.Session, id int32, before *remote.QuorumView) error {
	resp, err := (&kmsg.UnregisterBrokerRequest{BrokerID: id}).RequestWith(ctx, s)
	if err == nil && resp.ErrorCode != kerr.BrokerIDNotRegistered.Code {
		err = remote.Refusal(resp.ErrorCode, resp.ErrorMessage)
	}
	if err != nil {
		return fmt.Errorf("unregister node %d: %w; repeat the command to finish", id, err)
	}
	if q, err := s.Quorum(ctx); err == nil && len(q.CurrentVoters) < len(before.CurrentVoters) {
		fmt.Fprintf(a.Err,
			"the voters are now %v, so the cluster tolerates one failure fewer until a node is added\n", remote.MemberIDs(q.CurrentVoters))
	}
	return nil
}
