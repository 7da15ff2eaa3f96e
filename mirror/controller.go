package mirror

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"millrace/internal/sleep"
	"millrace/meta/cluster"
	"millrace/node/rpc"
)

const (
	roundQuery rpc.Query[struct{}, roundReport] = "mirror.round"

	// The pause after a round is roundCost times the round's duration, within these limits, so that a large source is polled
	// less often.
	roundPauseMin = time.Second
	roundPauseMax = 5 * time.Second
	roundCost     = 20

	// strayWatch is how long after its promotion a topic's source is watched for writes.
	strayWatch = 24 * time.Hour
)

// roundReport is the result of the controller's last round.
type roundReport struct {
	Age     time.Duration // time since the last round without an error, or else since the first attempt
	Error   string
	Groups  int
	Skipped []TopicNote // topics that are not mirrored
	Notes   []TopicNote
}

// TopicNote is a remark about a topic, or about the mirror as a whole if Topic is empty.
type TopicNote struct {
	Topic string `json:"topic"`
	Text  string `json:"text"`
}

// controller does the cluster-wide work of the mirror, in periodic rounds on the controller node.
type controller struct {
	*Service
	wake signal

	// turn is a lock held by a round or a promotion. It guards source and gone.
	turn   chan struct{}
	source *source
	gone   map[string]error // the topics that were missing in the last round

	mu        sync.Mutex
	endRound  context.CancelFunc
	last      roundReport
	succeeded time.Time // zero while this node runs no rounds
	jobs      map[string]*job
}

func newController(s *Service) *controller {
	return &controller{Service: s, wake: newSignal(), turn: make(chan struct{}, 1), endRound: func() {}, jobs: map[string]*job{}}
}

func (c *controller) leads() bool { return c.node.ControllerID() == c.node.ID }

func watched(t *cluster.Topic) bool {
	return t.Mirror.State == cluster.MirrorPromoted && time.Since(t.Mirror.Changed) < strayWatch
}

func (c *controller) run(ctx context.Context) {
	for ctx.Err() == nil {
		image, pause := c.node.Image(), roundPauseMin
		busy := image.Mirror.Active() || image.Mirror != nil && len(topicsWhere(image, watched)) > 0
		c.turn <- struct{}{}
		if busy && c.leads() {
			pause = min(max(roundCost*c.timedRound(ctx), roundPauseMin), roundPauseMax)
		} else {
			c.retire()
		}
		<-c.turn
		if busy {
			sleep.For(ctx, pause)
			continue
		}
		select {
		case <-c.wake:
		case <-ctx.Done():
		}
	}
	c.turn <- struct{}{}
	c.retire()
	<-c.turn
}

func (c *controller) retire() {
	c.source.close()
	c.source, c.gone = nil, nil
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last, c.succeeded = roundReport{}, time.Time{}
}

// connected returns a client for the mirror's current settings.
func (c *controller) connected() (_ *source, err error) {
	if settings := c.node.Image().Mirror.MirrorSource; !c.source.is(settings) {
		c.source.close()
		c.source, err = c.connect(settings)
	}
	return c.source, err
}

func (c *controller) timedRound(ctx context.Context) time.Duration {
	began := time.Now()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c.mu.Lock()
	c.endRound = cancel
	if c.succeeded.IsZero() {
		c.succeeded = began
	}
	report := c.last
	c.mu.Unlock()
	err := c.round(ctx, &report)
	if ctx.Err() != nil {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last = report
	if err == nil {
		c.succeeded, c.last.Error = began, ""
		return time.Since(began)
	}
	c.last.Error = err.Error()
	if report.Error == "" {
		c.o.Logger.Warn("the mirror cannot read all of its source; it keeps trying", "err", err)
	}
	return 0
}

func (c *controller) answerRound(context.Context, struct{}) (roundReport, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	report := c.last
	if !c.succeeded.IsZero() {
		report.Age = time.Since(c.succeeded)
	}
	return report, nil
}

// round syncs topics, configs, ACLs, quotas and offsets once. It continues after a failed step, since the others do not depend
// on it.
func (c *controller) round(ctx context.Context, report *roundReport) error {
	if err := c.unseal(ctx); err != nil {
		return err
	}
	src, err := c.connected()
	if err != nil {
		return err
	}
	md, err := src.metadata(ctx, nil)
	if err != nil {
		return err
	}
	strayErr := c.watchStrays(ctx, src, md)
	if !c.node.Image().Mirror.Active() {
		*report = roundReport{Error: report.Error}
		return strayErr
	}
	topics, topicsErr := c.syncTopics(ctx, src, md)
	notes, accessErr := c.syncAccess(ctx, src)
	report.Skipped, report.Notes = topics.skipped, slices.Concat(topics.failed, topics.leftOut, topics.notes, notes)
	var present, missing []*cluster.Topic
	for _, t := range topicsWhere(c.node.Image(), (*cluster.Topic).Following) {
		if _, err := md.origin(t); err == nil {
			present = append(present, t)
		} else {
			missing = append(missing, t)
		}
	}
	groups, groupsErr := readGroups(ctx, src, present, false)
	leaders := c.survey(ctx, reportRequest{})
	own, _ := c.ownOffsets(groups)
	report.Groups, report.Notes = len(groups.offsets), append(report.Notes, own...)
	return errors.Join(strayErr, topicsErr, accessErr, groupsErr, c.copyOffsets(ctx, groups, leaders.continued()),
		c.noteCurrent(ctx, present, leaders), c.stopMissing(ctx, src, missing))
}

// unseal resumes copying the topics that a failed promotion left sealed. The caller holds the turn, so no promotion is in
// progress.
func (c *controller) unseal(ctx context.Context) error {
	sealed := topicsWhere(c.node.Image(), func(t *cluster.Topic) bool { return t.Mirror.State == cluster.MirrorSealed })
	if len(sealed) == 0 {
		return nil
	}
	return c.propose(ctx, stateChange(cluster.MirrorFollowing, "", sealed...))
}

// stopMissing stops the topics that were missing from the source in two consecutive rounds. A single answer could come from a
// broker that lags.
func (c *controller) stopMissing(ctx context.Context, src *source, missing []*cluster.Topic) error {
	before := c.gone
	c.gone = map[string]error{}
	if len(missing) == 0 {
		return nil
	}
	md, err := src.metadata(ctx, namesOf(missing)) // by name, since a full listing also omits unauthorized topics
	if err != nil {
		return err
	}
	for _, t := range missing {
		if _, why := md.origin(t); why == errDeleted || why == errRemade {
			c.gone[t.Name] = why
			if before[t.Name] != nil {
				err = errors.Join(err, c.stop(ctx, t, why.Error()))
			}
		}
	}
	return err
}

// noteCurrent periodically records in the cluster state when each topic was last up to date. Future leaders need that to decide
// whether a compacted topic may have missed tombstones.
func (c *controller) noteCurrent(ctx context.Context, topics []*cluster.Topic, leaders survey) error {
	const notesPerRetention = 16
	var command cluster.NoteMirror
	for _, t := range topics {
		config, age, known := c.node.Settings().Topic(t.Configs), time.Duration(0), true
		for i := range t.Partitions {
			p, ok := leaders.of(t, i)
			age, known = max(age, p.FreshAge), known && ok
		}
		// Record it for all topics, since any of them may become compacted later.
		every := config.DeleteRetention / notesPerRetention
		if !config.CleanupCompact {
			every = max(every, time.Hour)
		}
		if fresh := time.Now().Add(-age); known && fresh.Sub(t.Mirror.Current) > max(every, tick) {
			command.Topics = append(command.Topics, cluster.MirrorNote{ID: t.ID, Current: fresh})
		}
	}
	if len(command.Topics) == 0 {
		return nil
	}
	return c.propose(ctx, command)
}
