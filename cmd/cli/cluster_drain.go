package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
)

// drain is one run of cluster drain.
type drain struct {
	Node      int32     `json:"node"`
	Directory string    `json:"directory"`
	Executed  bool      `json:"executed"`
	Moves     []move    `json:"moves"`
	DirMoves  []dirMove `json:"directory_moves"`

	throttle rateFlag
	keepFree percentFlag
	files    planFlags
	asJSON   bool
}

func clusterDrainCommand(a *base.App) *cobra.Command {
	var client remote.Flags
	d := drain{Moves: []move{}, DirMoves: []dirMove{}}
	cmd := &cobra.Command{
		Use:   "drain ID DIRECTORY",
		Short: "Move all partitions out of one data directory of a node",
		Long: `Show a plan that moves every replica in a data directory to the node's other directories, or to other nodes where those
have no room. The directory may be full. If it has failed, other nodes copy its partitions from their leaders.

--execute adds the directory to the node's cordoned.log.dirs, so that it gets no new partitions, applies the plan and waits.
If it is interrupted, the moves continue; repeat it to finish.

--execute makes a new plan, unless --plan names one that --save wrote. Partitions that have arrived since then are moved afterwards.`,
		Example: `  millrace cluster drain 2 /disk2/millrace
  millrace cluster drain 2 /disk2/millrace --execute --throttle 50MB`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 2 {
				return base.Usagef("name a node and one of its directories: %s ID DIRECTORY; `millrace shard list` shows them",
					cmd.CommandPath())
			}
			id, err := strconv.ParseUint(args[0], 10, 31)
			if err != nil {
				return base.Usagef("%q is not the id of a node; `millrace cluster status` lists them", args[0])
			}
			if err := d.files.read(cmd); err != nil {
				return err
			}
			d.Node, d.Directory = int32(id), args[1]
			return client.Admin(cmd.Context(), func(ctx context.Context, s *remote.Session) error {
				err := runDrain(ctx, a, s, &d)
				switch {
				case err != nil:
				case d.asJSON:
					err = a.PrintJSON(d)
				case d.Executed:
					_, err = escape.Fprintf(a.Out, "%s of node %d is drained and cordoned\n", d.Directory, d.Node)
				default:
					d.files.advise(a)
				}
				return err
			})
		},
	}
	client.Add(cmd)
	d.throttle.add(cmd)
	d.files.add(cmd)
	addKeepFree(cmd, &d.keepFree)
	cmd.Flags().BoolVar(&d.Executed, "execute", false, "cordon the directory and apply the plan")
	cmd.Flags().BoolVar(&d.asJSON, "json", false, "print JSON")
	return cmd
}

// runDrain plans again after each round, because partitions may have arrived in the directory before it was cordoned.
func runDrain(ctx context.Context, a *base.App, s *remote.Session, d *drain) error {
	for first := true; ; first = false {
		pl, err := newPlanner(ctx, s, planOptions{roomFlags: roomFlags{keepFree: d.keepFree}, byLoad: true, drain: d})
		if err != nil {
			return err
		}
		view, dir := pl.dirs, pl.drained
		moves, dirMoves, err := d.nextPlan(pl, dir, first)
		if err != nil {
			return err
		} else if !first && len(moves)+len(dirMoves) == 0 {
			return awaitVerified(ctx, a, s, d.Node, dir.path)
		}
		d.Directory, d.Moves, d.DirMoves = dir.path, append(d.Moves, moves...), append(d.DirMoves, dirMoves...)
		if !d.asJSON {
			err = a.Table(func(w *tabwriter.Writer) {
				writeDirMoves(w, dirMoves)
				writeMoves(w, moves)
			})
		}
		if err != nil || !d.Executed {
			return err
		}
		err = cordon(ctx, s, view, dir)
		if errors.Is(err, kerr.KafkaStorageError) {
			err = cordonLate(ctx, a, s, view, dir, dirMoves)
		}
		if err == nil {
			err = relocate(ctx, a, s, pl.clusterView, moves, dirMoves, d.throttle)
		}
		if err != nil {
			return err
		}
	}
}

// cordonLate is for a directory so full that the cluster state in it takes no change. Moves within the broker need none, so it
// starts those, and cordons the directory as soon as they have made room.
func cordonLate(ctx context.Context, a *base.App, s *remote.Session, view *dirView, dir *dataDir, moves []dirMove) error {
	if err := startDirMoves(ctx, s, moves, 0); err != nil {
		return err
	}
	return await(ctx, a, func() (string, bool, error) {
		if err := cordon(ctx, s, view, dir); !errors.Is(err, kerr.KafkaStorageError) {
			return "the cordon is recorded", true, err
		}
		return fmt.Sprintf("waiting for room to record the cordon; if no move makes any, free a few MB on the disk of node %d that has meta/",
			dir.broker), false, nil
	})
}

// nextPlan returns the moves of a round. Those of the first come from --plan, or go to --save.
func (d *drain) nextPlan(pl *planner, dir *dataDir, first bool) ([]move, []dirMove, error) {
	command := fmt.Sprintf("cluster drain %d %s", d.Node, dir.path)
	if first && d.files.saved != nil {
		p, err := d.files.remaining(command, pl)
		return p.Moves, p.DirMoves, err
	}
	moves, dirMoves, err := d.plan(pl, dir)
	if err == nil {
		err = d.files.keep(savedPlan{pl.id, command, moves, dirMoves, nil, !pl.pins()})
	}
	return moves, dirMoves, err
}

func (d *drain) plan(pl *planner, dir *dataDir) ([]move, []dirMove, error) {
	stuck, short := pl.Drain(pl.diskOf[dir])
	if len(stuck) > 0 {
		p := pl.partitions[stuck[0]]
		return nil, nil, fmt.Errorf("there is no place for %s, such as %s (%s): no other directory of node %d and no node without "+
			"that partition can take it and keep %d%% free; add a disk or a node, delete records, lower --keep-free, "+
			"or move some partitions with `millrace shard move`",
			base.Count(int64(len(stuck)), "replica"), p.label(), base.Size(pl.dirs.size(p)), d.Node, d.keepFree)
	}
	concerned := func(p partitionView) bool {
		r := pl.dirs.replicas[replicaName{p.topicPartition, d.Node}]
		return slices.Contains(p.Replicas, d.Node) && (r.dir == dir || r.future == dir || r.dir == nil && dir.failed)
	}
	moves, err := pl.moves(concerned)
	return moves, pl.dirMoves(concerned), cmp.Or(err, pl.refusal(short))
}

// cordon adds a directory to those of its broker that get no new partitions (KIP-1066).
func cordon(ctx context.Context, s *remote.Session, view *dirView, dir *dataDir) error {
	if dir.cordoned {
		return nil
	}
	var paths []string
	for _, d := range view.of(dir.broker) {
		if d.cordoned || d == dir {
			paths = append(paths, d.path)
		}
	}
	return configureBroker(ctx, s, dir.broker, "cordoned.log.dirs", strings.Join(paths, ","))
}
