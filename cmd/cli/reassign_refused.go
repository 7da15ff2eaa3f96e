package cli

import (
	"context"
	"fmt"
	"slices"
	"time"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
)

// refusalPatience is how long a directory may take no writes before the copies to it are cancelled, which throws their bytes away.
const refusalPatience = 15 * time.Second

// copiesCancelledError means that a directory has refused some copies. A new plan avoids it.
type copiesCancelledError struct {
	dir   *dataDir
	moves int
}

// Error implements error.
func (e *copiesCancelledError) Error() string {
	return fmt.Sprintf("%s cancelled, because %s takes no writes (%s); if new copies go there again, repair the disk, or keep them off the "+
		"node with `millrace cluster maintenance begin %d`", base.Count(int64(e.moves), "move"), e.dir.name(), e.dir.unwritable, e.dir.broker)
}

func (d *dataDir) name() string { return fmt.Sprintf("%s of node %d", d.path, d.broker) }

// refusedCopies holds since when each directory, named by its broker and path, has taken no writes.
type refusedCopies map[string]time.Time

// cancelLasting cancels the moves to targets that copy to a directory which has refused writes for refusalPatience, and then returns
// a copiesCancelledError.
func (since refusedCopies) cancelLasting(ctx context.Context, s *remote.Session, v *clusterView, dirs *dirView,
	targets map[topicPartition][]int32) error {
	for _, d := range dirs.dirs {
		name := d.name()
		if d.unwritable == "" {
			delete(since, name)
			continue
		}
		if since[name].IsZero() {
			since[name] = time.Now()
		}
		if time.Since(since[name]) < refusalPatience {
			continue
		}

		moves := copiesTo(d, v, dirs, targets)
		if len(moves) == 0 {
			continue
		}
		if err := startMoves(ctx, s, moves, 0); err != nil {
			return err
		}
		return &copiesCancelledError{dir: d, moves: len(moves)}
	}
	return nil
}

// copiesTo returns the cancellations of those moves to targets that are still copying to a directory.
func copiesTo(d *dataDir, v *clusterView, dirs *dirView, targets map[topicPartition][]int32) (moves []move) {
	for _, p := range v.partitions {
		at := dirs.replicas[replicaName{p.topicPartition, d.broker}].dir
		there := at == d || at == nil // A failed directory lists nothing, and a refusing one can hold up the creation of a replica.
		copying := slices.Contains(p.Adding, d.broker) && !slices.Contains(p.ISR, d.broker)
		if there && copying && slices.Equal(targets[p.topicPartition], p.target()) {
			moves = append(moves, move{topicPartition: p.topicPartition})
		}
	}
	return moves
}
