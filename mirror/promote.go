package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"millrace/internal/sleep"
	"millrace/meta/cluster"
)

const (
	// quietTime is how long the source must see no writes or commits before a promotion.
	quietTime = 2 * time.Second
	// stallTime is how long a promotion waits for a copy that is not catching up, for its markers to be replicated, or for its fsync.
	// settleTime is how long it waits for a fence to take effect or a leader to be elected.
	stallTime   = 25 * time.Second
	settleTime  = 10 * time.Second
	surveyPause = 50 * time.Millisecond
)

// PromoteRequest names the topics to promote.
type PromoteRequest struct {
	Topics []string `json:"topics"`
	All    bool     `json:"all"` // promote all topics and end the mirror
	Fence  bool     `json:"fence"`
	Force  bool     `json:"force"`
	DryRun bool     `json:"dry_run"`
}

func (r PromoteRequest) check() error {
	switch {
	case r.All == (len(r.Topics) > 0):
		return errTopicsOrAll
	case r.Fence && r.Force:
		return errors.New("a forced promotion does not ask the source, so it cannot fence it")
	}
	return nil
}

// Promotion is the result of a PromoteRequest. For a dry run it is the predicted result.
type Promotion struct {
	Topics  []PromotedTopic `json:"topics"`
	Already []string        `json:"already"` // promoted earlier
	Groups  int             `json:"groups"`  // the number of groups whose offsets got their final copy
	Ended   bool            `json:"ended"`   // whether the mirror has ended
	Undo    []string        `json:"undo"`    // commands that lift the fences on the source
	Notes   []TopicNote     `json:"notes"`
}

// PromotedTopic is a topic in a Promotion.
type PromotedTopic struct {
	Name       string `json:"name"`
	Partitions int    `json:"partitions"`
	Lag        *int64 `json:"lag"` // offsets that the source was last known to have beyond the copy; null if unknown
}

// promotion is one attempt at a PromoteRequest.
type promotion struct {
	*controller
	PromoteRequest
	src    *source
	topics []*cluster.Topic // to promote, as last seen
	out    Promotion
}

// refusal is a state of the source that forbids a promotion, as opposed to a failure to read it.
type refusal struct{ error }

func (r refusal) Unwrap() error { return r.error }

func refusef(format string, values ...any) error { return refusal{fmt.Errorf(format, values...)} }

func (p *promotion) result() Promotion {
	out := p.out
	return Promotion{append([]PromotedTopic{}, out.Topics...), append([]string{}, out.Already...), out.Groups, out.Ended, p.undo(),
		append([]TopicNote{}, out.Notes...)}
}

func (p *promotion) inTurn(ctx context.Context) error {
	select {
	case p.turn <- struct{}{}:
		defer func() { <-p.turn }()
	case <-ctx.Done():
		return errors.New("another promotion is under way")
	}
	if err := p.catchUp(ctx); err != nil {
		return err
	}
	if p.node.Image().Mirror == nil {
		return errNoMirror
	}
	if err := cmp.Or(p.unseal(ctx), p.choose()); err != nil {
		return err
	}
	if err := p.fenceAgain(ctx); err != nil {
		return err
	}
	p.out.Ended = !p.node.Image().Mirror.Active()
	if len(p.topics) == 0 && (!p.All || p.out.Ended) {
		return nil
	}
	if p.Force {
		return p.force(ctx)
	}
	err := p.promote(ctx)
	if err != nil {
		_ = p.unseal(p.ctx) // on failure the next round does it
	}
	return err
}

// choose selects the topics to promote from the newest cluster state.
func (p *promotion) choose() error {
	image := p.node.Image()
	p.topics, p.out.Already = nil, nil
	if p.All {
		p.topics = topicsWhere(image, (*cluster.Topic).Mirroring)
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(p.Topics))) {
		switch t := image.TopicByName([]byte(name)); {
		case t == nil || t.Mirror == nil:
			return noMirrorTopic(name)
		case t.Mirroring():
			p.topics = append(p.topics, t)
		default:
			p.out.Already = append(p.out.Already, name)
		}
	}
	for _, t := range p.topics {
		if t.Mirror.State == cluster.MirrorStopped && !p.Force {
			return fmt.Errorf("topic %s is stopped (%s): promote it as it is with `millrace mirror promote %[1]s --force`, or delete it",
				t.Name, t.Mirror.Reason)
		}
	}
	return nil
}

// change atomically moves topics to a state, and checks that all of p.topics are now in that state.
func (p *promotion) change(ctx context.Context, state cluster.MirrorState, reason string, topics []*cluster.Topic) error {
	if err := p.propose(ctx, stateChange(state, reason, topics...)); err != nil {
		return err
	}
	image := p.node.Image()
	for i, t := range p.topics {
		p.topics[i] = image.TopicByID(t.ID)
		if p.topics[i] == nil || p.topics[i].Mirror.State != state {
			return fmt.Errorf("topic %s has changed meanwhile: repeat the command", t.Name)
		}
	}
	return nil
}

func (p *promotion) promote(ctx context.Context) error {
	if err := p.prepare(ctx); errors.As(err, new(refusal)) {
		return err
	} else if err != nil {
		return fmt.Errorf("%w; if the source is gone, --force promotes without it", err)
	}
	still, err := p.quiet(ctx)
	if err != nil {
		return p.liftForTransaction(ctx, err)
	}
	if p.DryRun {
		own, _ := p.ownOffsets(still.groups)
		p.out.Notes = append(p.out.Notes, own...)
		p.describe(p.survey(ctx, reportRequest{}), len(still.groups.offsets)-len(own))
		_, err := p.limitsToRaise(ctx)
		return err
	}
	if err := p.awaitCopy(ctx, stallTime, still); err != nil {
		return err
	}
	limits, err := p.limitsToRaise(ctx)
	if err == nil {
		err = p.raiseLimits(ctx, limits)
	}
	if err == nil {
		err = p.change(ctx, cluster.MirrorSealed, "", p.topics)
	}
	if err != nil {
		return err
	}
	leaders, err := p.awaitDurable(ctx, settleTime, reportRequest{})
	if err != nil {
		return err
	}
	last, err := p.snapshot(ctx)
	if err == nil {
		mismatch := last.matches(p.topics, leaders) //rule: a promotion waits for the copy; off: nil
		err = cmp.Or(last.differs(still), mismatch, p.checkNoNewTopics(last.metadata))
	}
	if err == nil {
		err = p.copyOffsets(ctx, last.groups, leaders)
	}
	if err != nil {
		return err
	}
	own, _ := p.ownOffsets(last.groups)
	p.out.Notes = append(p.out.Notes, own...)
	return p.finish(ctx, leaders, len(last.groups.offsets)-len(own))
}

// prepare makes the final copy of topics, configs, ACLs and quotas.
func (p *promotion) prepare(ctx context.Context) (err error) {
	p.src, err = p.connected()
	if err != nil {
		return err
	}
	md, err := p.src.metadata(ctx, nil)
	if err != nil {
		return err
	}
	topics, err := p.syncTopics(ctx, p.src, md)
	if err = cmp.Or(err, p.choose()); err != nil {
		return err
	}
	for _, failed := range topics.failed {
		if p.All || slices.Contains(p.Topics, failed.Topic) {
			return refusef("topic %s: %s", failed.Topic, failed.Text)
		}
	}
	p.out.Notes, err = p.syncAccess(ctx, p.src)
	if err == nil && p.All && len(topics.skipped) > 0 {
		return refusef("the mirror cannot end while topic %s is not mirrored: %s", topics.skipped[0].Topic, topics.skipped[0].Text)
	}
	if err != nil {
		return err
	}
	if p.All { // this is the last chance to report them
		p.out.Notes = append(p.out.Notes, topics.leftOut...)
	}
	p.out.Notes = slices.Concat(p.out.Notes, p.compareDefaults(ctx, md, topics.defaults), driftNotes(p.topics, md),
		sessionNotes(p.topics))
	return nil
}

// checkNoNewTopics refuses to end the mirror while the source has a topic that it would still have copied.
func (p *promotion) checkNoNewTopics(md *metadata) error {
	image := p.node.Image()
	names, err := new(topicSync).choose(image, p.src, md)
	for _, name := range names {
		if p.All && image.TopicByName([]byte(name)) == nil {
			return fmt.Errorf("topic %s was created on the source meanwhile: repeat the command", name)
		}
	}
	return err
}

// quiet returns a snapshot of the source after which it saw no writes or commits for quietTime. It sets the fences if
// requested.
func (p *promotion) quiet(ctx context.Context) (snapshot, error) {
	first, err := p.snapshot(ctx)
	if err == nil && (p.Fence || p.DryRun) { // catch up first: producers have no cluster while fenced
		err = p.awaitCopy(ctx, settleTime, first)
	}
	if err != nil || p.Fence && p.DryRun { // a real run would stop the writers
		return first, err
	}
	if p.Fence {
		err = p.fence(ctx, p.topics)
		if err == nil {
			first, err = p.snapshot(ctx)
		}
		if err != nil {
			return first, err
		}
	}
	for deadline := time.Now().Add(settleTime); ; {
		sleep.For(ctx, quietTime-time.Since(first.at))
		second, err := p.snapshot(ctx)
		if err != nil {
			return first, err
		}
		err = second.differs(first)
		if err == nil || !p.Fence || time.Now().After(deadline) {
			return first, err
		}
		first = second
	}
}

func mirroredEnds(t *cluster.Topic, leaders survey) []int64 {
	ends := make([]int64, len(t.Partitions))
	for i := range ends {
		r, _ := leaders.of(t, i)
		ends[i] = r.MirroredEnd
	}
	return ends
}

// finish promotes all topics with one command.
func (p *promotion) finish(ctx context.Context, leaders survey, groups int) error {
	command := stateChange(cluster.MirrorPromoted, "", p.topics...)
	for i, t := range p.topics {
		command.Topics[i].Ends = mirroredEnds(t, leaders)
	}
	command.End = p.All
	if p.Force {
		command.Reason = forced
	}
	if err := p.propose(ctx, command); err != nil {
		return fmt.Errorf("%w: repeat the command", err)
	}
	p.followBrokers(ctx)
	p.describe(leaders, groups)
	p.o.Logger.Info("mirror topics promoted", "topics", someOf(namesOf(p.topics)), "forced", p.Force, "mirror_ended", p.All)
	// Wait until all nodes know of the promotion. A lagging node would refuse a producer that arrives at once, and the producer
	// would not retry.
	version := p.node.Image().Version
	for deadline := time.Now().Add(surveyTimeout); p.survey(ctx, reportRequest{}).version < version && time.Now().Before(deadline); {
		sleep.For(ctx, surveyPause)
	}
	return nil
}

func (p *promotion) describe(leaders survey, groups int) {
	p.out.Groups, p.out.Ended = groups, p.All
	for _, t := range p.topics {
		lag := new(int64)
		for i := 0; i < len(t.Partitions) && lag != nil && (p.Force || p.DryRun); i++ {
			r, answered := leaders.of(t, i)
			if !p.DryRun {
				r.HighWatermark = r.MirroredEnd // without our markers
			}
			*lag += r.lag()
			if !answered || r.SourceEnd < 0 {
				lag = nil
			}
		}
		p.out.Topics = append(p.out.Topics, PromotedTopic{t.Name, len(t.Partitions), lag})
		if len(t.Mirror.Missed) > 0 {
			p.out.Notes = append(p.out.Notes, TopicNote{t.Name, missedText(t.Mirror.Missed)})
		}
	}
}
