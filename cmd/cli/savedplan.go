package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
	"millrace/internal/textfile"
	"millrace/meta/cluster"
	"millrace/meta/placement"
)

const planBytesMax = 256 << 20

// savedPlan is a plan in a file. Sizes and traffic change all the time, so only a saved plan is sure to be the reviewed one.
type savedPlan struct {
	ClusterID string           `json:"cluster_id"`
	Command   string           `json:"command"`
	Moves     []move           `json:"moves"`
	DirMoves  []dirMove        `json:"directory_moves"`
	Elections []topicPartition `json:"elections"`
	Unpinned  bool             `json:"unpinned,omitempty"` // Its moves pin nothing.
}

// planFlags are --save and --plan.
type planFlags struct {
	save, file string
	saved      *savedPlan // What read has found in file, or nil.
}

func (f *planFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.save, "save", "", "also write the plan to `FILE`, for --plan")
	cmd.Flags().StringVar(&f.file, "plan", "", "take the plan that --save wrote to `FILE`, instead of making a new one")
}

// read checks the flags, and reads the file of --plan.
func (f *planFlags) read(cmd *cobra.Command) error {
	if err := base.RefuseEmpty(cmd, "save", "plan"); err != nil {
		return err
	}
	for flag, others := range map[string][]string{"save": {"plan", "execute", "cancel"}, "plan": {"by", "replication-factors", "cancel"}} {
		if i := slices.IndexFunc(others, cmd.Flags().Changed); i >= 0 && cmd.Flags().Changed(flag) {
			return base.Usagef("--%s cannot be combined with --%s", flag, others[i])
		}
	}
	if f.file == "" {
		return nil
	}
	text, err := textfile.Read(f.file, planBytesMax)
	if err != nil {
		return fmt.Errorf("--plan: %w", err)
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	f.saved = new(savedPlan)
	if err := decoder.Decode(f.saved); err != nil {
		return fmt.Errorf("--plan: %s is not a file that --save wrote: %w", f.file, err)
	}
	return nil
}

// keep writes the plan to the file of --save, if there is one.
func (f *planFlags) keep(p savedPlan) error {
	if f.save == "" {
		return nil
	}
	text, err := json.MarshalIndent(p, "", "  ")
	if err == nil {
		err = os.WriteFile(f.save, append(text, '\n'), 0o644)
	}
	if err != nil {
		return fmt.Errorf("--save: %w", err)
	}
	return nil
}

// advise tells how to go on after a plan was only shown.
func (f *planFlags) advise(a *base.App) {
	switch {
	case f.file != "":
		fmt.Fprintln(a.Err, "nothing was changed: add --execute to apply this plan")
	case f.save != "":
		escape.Fprintf(a.Err, "nothing was changed: apply this plan with --plan %s --execute\n", f.save)
	default:
		fmt.Fprintln(a.Err, "nothing was changed: add --execute to plan again and apply the result, or --save FILE to keep this plan")
	}
}

// remaining returns the part of the saved plan that is not done yet, so that an interrupted command can be repeated.
func (f *planFlags) remaining(command string, pl *planner) (savedPlan, error) {
	switch p := f.saved; {
	case p.ClusterID != pl.id:
		return savedPlan{}, fmt.Errorf("%s is a plan for the cluster %q, and this is %q", f.file, p.ClusterID, pl.id)
	case p.Command != command:
		return savedPlan{}, fmt.Errorf("%s is a plan of `%s`, not of `%s`", f.file, p.Command, command)
	}
	rest, err := f.saved.remaining(pl)
	if err != nil {
		err = fmt.Errorf("the plan in %s does not fit the cluster: %w; nothing was changed, so make a new plan", f.file, err)
	}
	return rest, err
}

func (p *savedPlan) remaining(pl *planner) (savedPlan, error) {
	view := pl.dirs
	rest := savedPlan{p.ClusterID, p.Command, []move{}, []dirMove{}, []topicPartition{}, p.Unpinned}
	partitions, room := map[topicPartition]partitionView{}, roomTaken{}
	for _, now := range pl.partitions {
		partitions[now.topicPartition] = now
	}
	for _, m := range p.Moves {
		now := partitions[m.topicPartition]
		if err := m.fits(now, view); err != nil {
			return rest, err
		}
		if now.moving() || !slices.Equal(now.Replicas, m.To) {
			m.Bytes = view.toCopy(now, m.To)
			m.pins = !p.Unpinned
			rest.Moves = append(rest.Moves, m)
		}
		for _, id := range except(m.To, now.Replicas...) {
			if dirs := view.of(id); len(dirs) == 1 { // Where a broker has a choice, a dirMove makes it, or the broker does.
				if err := room.take(dirs[0], view.size(now)); err != nil {
					return rest, err
				}
			}
		}
	}
	for _, m := range p.DirMoves {
		r := view.replicas[m.replica()]
		if r.future == nil && r.dir != nil && r.dir.path == m.To {
			continue
		}
		to, err := m.fits(view)
		if err == nil && to != r.dir && to != r.future {
			err = room.take(to, view.size(partitions[m.topicPartition]))
		}
		if err != nil {
			return rest, err
		}
		rest.DirMoves = append(rest.DirMoves, m)
	}
	for _, tp := range p.Elections {
		if partitions[tp].Replicas != nil {
			rest.Elections = append(rest.Elections, tp)
		}
	}
	return rest, pl.checkBudgets(rest.Moves)
}

// checkBudgets refuses saved moves for which a node has no memory. The brokers would too, but not in a dry run, and only halfway through
// a large plan.
func (pl *planner) checkBudgets(moves []move) error {
	targets := map[topicPartition][]int32{}
	for _, m := range moves {
		targets[m.topicPartition] = m.To
	}
	var growth cluster.Footprint
	for _, p := range pl.partitions {
		if to, moved := targets[p.topicPartition]; moved {
			growth.AddMove(p.Replicas, p.ISR, to)
		}
	}

	return pl.refusal(placement.Shortage{Budgets: pl.budgets.Refusals(&growth)})
}

// fits returns an error unless the move is done, is running, or can start from where it was planned.
func (m move) fits(now partitionView, view *dirView) error {
	closed := slices.DeleteFunc(except(m.To, now.Replicas...), view.accepts)
	switch {
	case now.Replicas == nil:
		return fmt.Errorf("there is no partition %s", m.label())
	case len(m.To) == 0:
		return fmt.Errorf("the move of %s names no brokers", m.label())
	case slices.Equal(now.target(), m.To):
	case now.moving():
		return fmt.Errorf("%s is being moved to %v", m.label(), now.target())
	case !slices.Equal(now.Replicas, m.From):
		return fmt.Errorf("%s is on %v, not on %v", m.label(), now.Replicas, m.From)
	case now.Leader < 0:
		return fmt.Errorf("%s is offline", m.label())
	case len(closed) > 0:
		return fmt.Errorf("broker %d is down or takes no new replicas", closed[0])
	}
	return nil
}

// fits returns the target of a move that is not done, or an error unless it is running or can start from where it was planned.
func (m dirMove) fits(view *dirView) (*dataDir, error) {
	to, err := view.find(m.Broker, m.To)
	switch r := view.replicas[m.replica()]; {
	case err != nil:
		return nil, err
	case m.From != "" && (r.dir == nil || r.dir.path != m.From):
		return nil, fmt.Errorf("%s is not in %s on broker %d", m.label(), m.From, m.Broker)
	case to == r.dir, to == r.future: // The first cancels a move.
	case r.future != nil:
		return nil, fmt.Errorf("%s is being moved to %s on broker %d", m.label(), r.future.path, m.Broker)
	case !to.open():
		return nil, fmt.Errorf("%s on broker %d has failed or is cordoned", m.To, m.Broker)
	}
	return to, nil
}

// roomTaken is the bytes that a plan sends to each file system.
type roomTaken map[string]int64

// take ignores --keep-free, which is the margin for what has grown since the plan was made.
func (r roomTaken) take(d *dataDir, bytes int64) error {
	disk := d.space()
	r[disk] += bytes
	if room := d.SpareBytes + d.evictableBytes; r[disk] > room {
		return fmt.Errorf("%s on broker %d has room for only %s", d.path, d.broker, base.Size(max(room, 0)))
	}
	return nil
}

// balanceAsSaved is cluster balance --plan.
func balanceAsSaved(ctx context.Context, a *base.App, s *remote.Session, f balanceFlags) error {
	pl, err := newPlanner(ctx, s, planOptions{})
	if err != nil {
		return err
	}
	p, err := f.plan.remaining(balanceCommand, pl)
	if err == nil && !f.asJSON {
		err = a.Table(func(w *tabwriter.Writer) {
			writeDirMoves(w, p.DirMoves)
			writeMoves(w, p.Moves)
			fmt.Fprintf(w, "%s to change\n", base.Count(int64(len(p.Elections)), "leader"))
		})
	}
	if err == nil && f.execute {
		err = relocate(ctx, a, s, pl.clusterView, p.Moves, p.DirMoves, f.throttle)
		if err == nil {
			err = elect(ctx, s, p.Elections, false)
		}
	}
	switch {
	case err != nil:
	case f.asJSON:
		err = a.PrintJSON(struct {
			Executed bool `json:"executed"`
			savedPlan
		}{f.execute, p})
	case f.execute:
		_, err = fmt.Fprintln(a.Out, "the plan was applied")
	default:
		f.plan.advise(a)
	}
	return err
}
