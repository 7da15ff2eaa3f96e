package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
	"millrace/internal/textfile"
	"millrace/meta/config"
)

const (
	factorsBytesMax = 64 << 20
	balanceCommand  = "cluster balance"
)

type balanceFlags struct {
	throttle                rateFlag
	load                    loadFlags
	plan                    planFlags
	factorsFile             string
	execute, cancel, asJSON bool
}

type balanceResult struct {
	Executed  bool             `json:"executed"`
	Moves     []move           `json:"moves"`
	Elections []topicPartition `json:"elections"`
	Brokers   []brokerLoad     `json:"brokers"`
	Missing   []string         `json:"missing,omitempty"` // What the cluster lacks for further moves.
}

type brokerLoad struct {
	ID            int32 `json:"id"`
	Replicas      int   `json:"replicas"`
	ReplicasAfter int   `json:"replicas_after"`
	Leaders       int   `json:"leaders"`
	LeadersAfter  int   `json:"leaders_after"`
}

func clusterBalanceCommand(a *base.App) *cobra.Command {
	var (
		client remote.Flags
		f      balanceFlags
	)
	cmd := &cobra.Command{
		Use:   "balance",
		Short: "Even out replicas and leaders, for example after adding a node",
		Long: `Show a plan that spreads each partition over the racks, and evens out the numbers of replicas and leaders per broker while
moving few replicas. --execute makes a plan, applies it and waits. If it is interrupted, the moves continue; repeat it to finish.

To apply exactly the plan that you have reviewed, --save it and pass the file to --plan. It is refused if its partitions have moved.

--by bytes makes the brokers, and the data directories of each, equally full instead. --by traffic makes them equally busy.
Both copy as little as they can, and keep each partition in as many racks. No plan fills a disk.

After a restore, pass the file that it left in the data directory to --replication-factors to give topics their replicas back.`,
		Example: `  millrace cluster balance
  millrace cluster balance --execute --throttle 50MB
  millrace cluster balance --by bytes,traffic --save plan.json
  millrace cluster balance --plan plan.json --execute
  millrace cluster balance --replication-factors /var/lib/millrace/replication-factors.json --execute`,
		Args: base.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if f.cancel && (f.execute || f.throttle > 0) {
				return base.Usagef("--cancel cannot be combined with --execute or --throttle")
			}
			if f.cancel && f.factorsFile != "" {
				return base.Usagef("--cancel cannot be combined with --replication-factors")
			}
			if err := cmp.Or(base.RefuseEmpty(cmd, "replication-factors"), f.load.check(cmd), f.plan.read(cmd)); err != nil {
				return err
			}
			factors, err := readFactors(f.factorsFile)
			if err != nil {
				return err
			}
			return client.Admin(cmd.Context(), func(ctx context.Context, s *remote.Session) error {
				if f.cancel {
					return cancelMoves(ctx, a, s, f.asJSON)
				}
				if f.plan.saved != nil {
					return balanceAsSaved(ctx, a, s, f)
				}
				if len(f.load.by) > 0 {
					return balanceLoad(ctx, a, s, f)
				}
				return balance(ctx, a, s, f, factors)
			})
		},
	}
	client.Add(cmd)
	f.throttle.add(cmd)
	f.load.add(cmd)
	f.plan.add(cmd)
	cmd.Flags().StringVar(&f.factorsFile, "replication-factors", "", "JSON `FILE` with the minimum replication factor of each topic")
	cmd.Flags().BoolVar(&f.execute, "execute", false, "apply the plan")
	cmd.Flags().BoolVar(&f.cancel, "cancel", false, "cancel all reassignments and moves between directories")
	cmd.Flags().BoolVar(&f.asJSON, "json", false, "print JSON")
	return cmd
}

// readFactors reads the replication factors, by topic, from a JSON file. It returns nil if file is empty.
func readFactors(file string) (factors map[string]int, err error) {
	if file == "" {
		return nil, nil
	}
	text, err := textfile.Read(file, factorsBytesMax)
	if err != nil {
		return nil, fmt.Errorf("--replication-factors: %w", err)
	}
	if err := json.Unmarshal(text, &factors); err != nil {
		return nil, fmt.Errorf(`--replication-factors: %s must look like {"orders": 3, "logs": 2}: %w`, file, err)
	}
	return factors, nil
}

// raiseFactors raises replication factors to those given. It never lowers one, because the topic may have changed since the
// file was written.
func (pl *planner) raiseFactors(factors map[string]int) error {
	short := pl.Resize(func(i int) int { return max(factors[pl.partitions[i].Topic], len(pl.Replicas(i))) })
	for i, p := range pl.partitions {
		if factor := factors[p.Topic]; factor > len(pl.Replicas(i)) {
			return fmt.Errorf("topic %s: there are brokers for only %s, not %d; start or add nodes (`millrace cluster status`), "+
				"or lower the number in the file", p.Topic, base.Count(int64(len(pl.Replicas(i))), "replica"), factor)
		}
	}
	return pl.refusal(short)
}

func balance(ctx context.Context, a *base.App, s *remote.Session, f balanceFlags, factors map[string]int) error {
	pl, err := newPlanner(ctx, s, planOptions{roomFlags: f.load.roomFlags})
	if err != nil {
		return err
	}
	if err := pl.raiseFactors(factors); err != nil {
		return err
	}
	if warning := pl.rackWarning(); warning != "" {
		fmt.Fprintln(a.Err, warning)
	}
	rest := pl.Balance()
	arrivals := pl.arrivals()
	r, err := describeBalance(pl)
	r.Missing = pl.missing(rest)
	if err == nil {
		err = f.plan.keep(savedPlan{pl.id, balanceCommand, r.Moves, arrivals, r.Elections, !pl.pins()})
	}
	if err == nil && !f.asJSON {
		err = a.Table(r.write)
	}
	r.Executed = f.execute
	if err == nil && f.execute {
		err = relocate(ctx, a, s, pl.clusterView, r.Moves, arrivals, f.throttle)
		if err == nil {
			err = elect(ctx, s, r.Elections, false)
		}
	}
	switch {
	case err != nil:
	case f.asJSON:
		err = a.PrintJSON(r)
	case !f.execute && len(r.Moves)+len(r.Elections) > 0:
		f.plan.advise(a)
	case rest.Empty():
		_, err = fmt.Fprintln(a.Out, "the cluster is balanced")
	}
	return err
}

// describeBalance returns what a finished plan changes.
func describeBalance(pl *planner) (r balanceResult, err error) {
	r = balanceResult{Elections: []topicPartition{}, Brokers: make([]brokerLoad, len(pl.brokers))}
	loads := map[int32]*brokerLoad{}
	for i, b := range pl.brokers {
		r.Brokers[i].ID, loads[b.NodeID] = b.NodeID, &r.Brokers[i]
	}
	for i, p := range pl.partitions {
		for _, id := range p.Replicas {
			if !pl.dirs.answers(id) {
				return r, fmt.Errorf("broker %d is down: start it first, or run `millrace cluster remove %d` if it is gone for good",
					id, id)
			}
		}
		for _, id := range p.origin() {
			loads[id].Replicas++
		}
		for _, id := range pl.Replicas(i) {
			loads[id].ReplicasAfter++
		}
		if leader := loads[p.Leader]; leader != nil {
			leader.Leaders++
		}
		loads[pl.leaderAfter(p, pl.Replicas(i))].LeadersAfter++
		preferred := pl.Replicas(i)[0]
		if preferred != p.Leader && !pl.inMaintenance(preferred) {
			r.Elections = append(r.Elections, p.topicPartition)
		}
	}
	r.Moves, err = pl.moves(func(partitionView) bool { return true })
	return r, err
}

// leaderAfter returns who leads a partition once it has the given replicas. A preferred leader in maintenance is not elected.
func (v *clusterView) leaderAfter(p partitionView, replicas []int32) int32 {
	if v.inMaintenance(replicas[0]) && slices.Contains(replicas, p.Leader) {
		return p.Leader
	}
	at := slices.IndexFunc(replicas, func(id int32) bool { return !v.inMaintenance(id) })
	return replicas[max(at, 0)]
}

func (r balanceResult) write(w *tabwriter.Writer) {
	writeMoves(w, r.Moves)
	fmt.Fprintf(w, "%s to change\n\nBROKER\tREPLICAS\tLEADERS\n", base.Count(int64(len(r.Elections)), "leader"))
	for _, b := range r.Brokers {
		fmt.Fprintf(w, "%d\t%d -> %d\t%d -> %d\n", b.ID, b.Replicas, b.ReplicasAfter, b.Leaders, b.LeadersAfter)
	}
	for _, line := range r.Missing {
		escape.Fprintf(w, "further moves do not fit: %s\n", line)
	}
}

func cancelMoves(ctx context.Context, a *base.App, s *remote.Session, asJSON bool) error {
	v, err := currentView(ctx, s)
	if err != nil {
		return err
	}
	var moves []move
	for _, p := range v.partitions {
		if p.moving() {
			moves = append(moves, move{topicPartition: p.topicPartition})
		}
	}
	err = startMoves(ctx, s, moves, 0)
	dirMoves := 0
	if err == nil {
		dirMoves, err = cancelDirMoves(ctx, s, v)
	}
	if err == nil && healingStatus(ctx, s) != nil {
		fmt.Fprintf(a.Err, "self-healing is on, and will start its own moves again: `millrace config set brokers %s=false` stops them\n",
			config.SelfHealing)
	}
	switch {
	case err != nil:
	case asJSON:
		err = a.PrintJSON(struct {
			Moves    int `json:"cancelled"`
			DirMoves int `json:"cancelled_directory_moves,omitempty"`
		}{len(moves), dirMoves})
	case dirMoves > 0:
		_, err = fmt.Fprintf(a.Out, "cancelled %s and %s between directories\n", base.Count(int64(len(moves)), "reassignment"),
			base.Count(int64(dirMoves), "move"))
	default:
		_, err = fmt.Fprintf(a.Out, "cancelled %s\n", base.Count(int64(len(moves)), "reassignment"))
	}
	return err
}
