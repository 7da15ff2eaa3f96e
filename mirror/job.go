package mirror

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"millrace/internal/sleep"
	"millrace/meta/cluster"
	"millrace/node/rpc"
)

// A promotion takes longer than a call between nodes may last. So the node that received the request polls the controller for a
// job by its id. A new controller does not know the id and restarts the job, which is safe at any step of a promotion.

const (
	promoteQuery rpc.Query[jobRequest, jobResult] = "mirror.promote"

	// PromoteTimeout limits Promote. It is below the admin endpoint's response timeout of one minute.
	PromoteTimeout = 55 * time.Second
	jobTimeout     = PromoteTimeout - 5*time.Second
	jobPoll        = 500 * time.Millisecond
)

type jobRequest struct {
	ID       string
	Request  PromoteRequest
	TimeLeft time.Duration
}

type jobResult struct {
	Done       bool
	Promotion  Promotion
	Error      string
	CatchingUp *CatchingUpError
}

type job struct {
	began  time.Time
	done   chan struct{}
	result jobResult // valid once done is closed
}

// Promote turns mirror topics into ordinary ones, either all or none. The result's Undo is valid even with an error, which may
// be a *CatchingUpError. It blocks.
func (s *Service) Promote(ctx context.Context, request PromoteRequest) (Promotion, error) {
	if err := request.check(); err != nil {
		return Promotion{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, PromoteTimeout)
	defer cancel()
	id, deadline := rand.Text(), time.Now().Add(jobTimeout)
	for {
		var result jobResult
		err := errors.New("this cluster has no controller")
		if at := s.node.ControllerID(); at != cluster.NoLeader {
			result, err = promoteQuery.Ask(ctx, s.node.RPC, at, jobRequest{id, request, time.Until(deadline)})
		}
		switch {
		case result.CatchingUp != nil:
			return result.Promotion, result.CatchingUp
		case result.Done && result.Error != "":
			return result.Promotion, errors.New(result.Error)
		case result.Done:
			return result.Promotion, nil
		case err != nil && (!sleep.For(ctx, tick) || s.ctx.Err() != nil):
			return Promotion{}, fmt.Errorf("the outcome is not known, so repeat the command: %w", err)
		}
	}
}

func (c *controller) answerPromote(ctx context.Context, request jobRequest) (jobResult, error) {
	j, err := c.jobOf(request)
	if err != nil {
		return jobResult{}, err
	}
	select {
	case <-j.done:
		return j.result, nil
	case <-time.After(jobPoll):
		return jobResult{}, nil
	case <-ctx.Done():
		return jobResult{}, ctx.Err()
	}
}

// jobOf returns the job for a request, starting it if it is new.
func (c *controller) jobOf(request jobRequest) (*job, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if j := c.jobs[request.ID]; j != nil {
		return j, nil
	}
	if !c.leads() || c.ctx.Err() != nil {
		return nil, errors.New("the node is not the controller")
	}
	for id, j := range c.jobs {
		if time.Since(j.began) > PromoteTimeout {
			delete(c.jobs, id)
		}
	}
	j := &job{began: time.Now(), done: make(chan struct{})}
	c.jobs[request.ID] = j
	c.endRound() // the round may be waiting for a source that is gone
	c.running.Go(func() {
		defer close(j.done)
		ctx, cancel := context.WithTimeout(c.ctx, request.TimeLeft)
		defer cancel()
		p := &promotion{controller: c, PromoteRequest: request.Request}
		err := p.inTurn(ctx)
		j.result = jobResult{Done: true, Promotion: p.result()}
		if err != nil {
			j.result.Error = err.Error()
			errors.As(err, &j.result.CatchingUp)
		}
	})
	return j, nil
}
