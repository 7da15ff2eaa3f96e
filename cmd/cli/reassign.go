package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
	"millrace/internal/sleep"
	"millrace/kafka/adminapi"
)

// move is the reassignment of one partition.
type move struct {
	topicPartition
	From  []int32 `json:"from"`
	To    []int32 `json:"to"`
	Bytes int64   `json:"bytes"` // to be copied

	pins bool // Self-healing must not move the replicas again. The moves of one command agree on it.
}

func writeMoves(w *tabwriter.Writer, moves []move) {
	if len(moves) > 0 {
		fmt.Fprintln(w, "TOPIC\tPARTITION\tFROM\tTO\tCOPY")
	}
	var bytes int64
	for _, m := range moves {
		escape.Fprintf(w, "%s\t%d\t%v\t%v\t%s\n", m.Topic, m.Partition, m.From, m.To, base.Size(m.Bytes))
		bytes += m.Bytes
	}
	fmt.Fprintf(w, "%s to reassign, %s to copy\n", base.Count(int64(len(moves)), "partition"), base.Size(bytes))
}

// reassign starts the moves and waits until they finish.
func reassign(ctx context.Context, a *base.App, s *remote.Session, moves []move, rate rateFlag) error {
	err := startMoves(ctx, s, moves, rate)
	if err == nil {
		err = awaitMoves(ctx, a, s, moves)
	}
	if ctx.Err() != nil {
		err = errors.New("interrupted")
	}
	if err != nil {
		return fmt.Errorf("%w; moves that have begun will continue: "+
			"repeat the command to finish, or run `millrace cluster balance --cancel`", err)
	}
	return nil
}

// startMoves starts the moves. A move whose To is nil cancels that partition's reassignment.
func startMoves(ctx context.Context, s *remote.Session, moves []move, rate rateFlag) error {
	for chunk := range slices.Chunk(moves, resourcesMax) {
		req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
		adminapi.SetMoveRate(&req.UnknownTags, int64(rate))
		if !chunk[0].pins {
			req.UnknownTags.Set(adminapi.PlannedTag, nil)
		}
		for _, m := range chunk {
			if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != m.Topic {
				req.Topics = append(req.Topics, kmsg.AlterPartitionAssignmentsRequestTopic{Topic: m.Topic})
			}
			t := &req.Topics[len(req.Topics)-1]
			t.Partitions = append(t.Partitions, kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: m.Partition, Replicas: m.To})
		}
		resp, err := req.RequestWith(ctx, s)
		if err == nil {
			err = remote.Refusal(resp.ErrorCode, resp.ErrorMessage)
		}
		if err != nil {
			return err
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				err := remote.Refusal(p.ErrorCode, p.ErrorMessage)
				if err != nil && !errors.Is(err, kerr.NoReassignmentInProgress) && !errors.Is(err, kerr.UnknownTopicOrPartition) {
					return fmt.Errorf("reassign %s-%d: %w", t.Topic, p.Partition, err)
				}
			}
		}
	}
	return nil
}

func awaitMoves(ctx context.Context, a *base.App, s *remote.Session, moves []move) error {
	targets := map[topicPartition][]int32{}
	for _, m := range moves {
		targets[m.topicPartition] = m.To
	}
	refused := refusedCopies{}
	return await(ctx, a, func() (string, bool, error) {
		v, err := readView(ctx, s)
		if err != nil {
			return "", false, err
		}
		dirs := readDirView(ctx, s, v.liveBrokers()...)
		if err := refused.cancelLasting(ctx, s, v, dirs, targets); err != nil {
			return "", false, err
		}

		left, bytes, obstacle := 0, int64(0), ""
		for _, p := range v.partitions {
			switch to := targets[p.topicPartition]; {
			case to == nil:
			case v.controller < 0:
				return "waiting: " + remote.ErrNoQuorum.Error(), false, nil
			case !slices.Equal(to, p.target()):
				return "", false, fmt.Errorf("the move of %s was cancelled or redirected by someone else", p.label())
			case p.moving():
				left, bytes = left+1, bytes+dirs.toCopy(p, to)
				if down := slices.DeleteFunc(p.target(), v.up); len(down) > 0 {
					obstacle = fmt.Sprintf("; broker %d is down", down[0])
				} else if p.Leader < 0 {
					obstacle = fmt.Sprintf("; %s is offline", p.label())
				}
				for _, id := range except(p.Adding, p.ISR...) {
					if d := dirs.replicas[replicaName{p.topicPartition, id}].dir; d != nil && d.room(0) < 0 {
						obstacle = fmt.Sprintf("; on node %d, %s", id, nearlyFullAdvice(d.path))
					}
				}
			}
		}
		total := base.Count(int64(len(moves)), "partition")
		return fmt.Sprintf("reassigned %d of %s, %s left to copy%s", len(moves)-left, total, base.Size(bytes), obstacle), left == 0, nil
	})
}

// await polls look until it is done or fails. It shows every progress line on a terminal, and erases the last. Elsewhere it logs
// one every ten seconds and then the final one, unless that is empty, so that the log does not end with an outdated line.
func await(ctx context.Context, a *base.App, look func() (line string, done bool, err error)) error {
	if a.Terminal {
		defer fmt.Fprint(a.Err, "\r\033[K")
	}
	for began, logged := time.Now(), (time.Time{}); ; {
		line, done, err := look()
		switch {
		case err != nil:
			return err
		case done:
			if !logged.IsZero() && line != "" {
				fmt.Fprintln(a.Err, escape.Line(line))
			}
			return nil
		case a.Terminal:
			fmt.Fprint(a.Err, "\r\033[K", escape.Line(line))
		case time.Since(logged) >= 10*time.Second:
			logged = time.Now()
			fmt.Fprintln(a.Err, escape.Line(line))
		}
		if !sleep.For(ctx, min(50*time.Millisecond+time.Since(began)/50, 2*time.Second)) {
			return errors.New("interrupted; repeat the command to finish")
		}
	}
}
