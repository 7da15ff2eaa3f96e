package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
)

// refusalPatience is how long a directory may take no writes before the copies to it are cancelled, which throws their bytes away.
const refusalPatience = 15 * time.Second

// errCopiesCancelled means that a new plan will avoid the directory that has refused some copies.
var errCopiesCancelled = errors.New("the copies to it were cancelled")

// refusedCopies holds since when each directory, named by its broker and path, has taken no writes.
type refusedCopies map[string]time.Time

// cancelLasting cancels the moves to targets that copy to a directory which has refused writes for refusalPatience, and then returns
// errCopiesCancelled.
func (since refusedCopies) cancelLasting(ctx context.Context, s *remote.Session, v *clusterView, dirs *dirView,
	targets map[topicPartition][]int32) error {
	for _, d := range dirs.dirs {
		name := fmt.Sprintf("%s of node %d", d.path, d.broker)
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
		return fmt.Errorf("%s takes no writes (%s), so %w: %s", name, d.unwritable, errCopiesCancelled, base.Count(int64(len(moves)), "move"))
	}
	return nil
}

// copiesTo returns the cancellations of those moves to targets that are still copying to a directory.
func copiesTo(d *dataDir, v *clusterView, dirs *dirView, targets map[topicPartition][]int32) (moves []move) {
	for _, p := range v.partitions {
		at := dirs.replicas[replicaName{p.topicPartition, d.broker}].dir
		there := at == d || (at == nil && d.failed) // A failed directory lists nothing.
		copying := slices.Contains(p.Adding, d.broker) && !slices.Contains(p.ISR, d.broker)
		if there && copying && slices.Equal(targets[p.topicPartition], p.target()) {
			moves = append(moves, move{topicPartition: p.topicPartition})
		}
	}
	return moves
}
