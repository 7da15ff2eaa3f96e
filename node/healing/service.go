package healing

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"millrace/access/audit"
	"millrace/engine/model"
	"millrace/internal/sleep"
	"millrace/meta"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/meta/controller"
	"millrace/node/datadir"
	"millrace/node/rpc"
)

const statusQuery rpc.Query[struct{}, controller.HealingStatus] = "healing.status"

const (
	reviewEvery = time.Second
	// reviewBusyEvery applies while moves are queued. Most partitions are small, and would otherwise wait far longer than they copy.
	reviewBusyEvery = 100 * time.Millisecond
	statusTimeout   = time.Second
)

// Options holds the dependencies of a Service. All but Version are required.
type Options struct {
	NodeID         int32
	Version        string // of the program
	Dirs           *datadir.Set
	RPC            *rpc.Endpoint
	Image          func() *cluster.Image
	Settings       func() *config.Resolver
	PartitionLimit func() int64
	Evictable      func(context.Context) map[model.ShardID]int64 // see tier.Service.Evictable
	Audit          *slog.Logger
}

// Service is one node's part in self-healing. It is safe for concurrent use.
type Service struct {
	o      Options
	audit  *audit.Log
	status atomic.Pointer[controller.HealingStatus] // nil unless this node is the controller
}

// New returns a service that answers the controller's queries.
func New(o Options) *Service {
	s := &Service{o: o, audit: audit.New(o.Audit)}
	statusQuery.Answer(o.RPC, s.answerStatus)
	reportQuery.Answer(o.RPC, s.report)
	placeQuery.Answer(o.RPC, s.place)
	return s
}

// Status asks the controller what self-healing does. It returns nil if that is off.
func (s *Service) Status(ctx context.Context, controllerID int32) *controller.HealingStatus {
	if !s.o.Settings().Healing().Enabled {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	if controllerID != cluster.NoLeader {
		if status, err := statusQuery.Ask(ctx, s.o.RPC, controllerID, struct{}{}); err == nil {
			return &status
		}
	}
	return &controller.HealingStatus{Enabled: true, Notes: []string{"It waits for a controller that runs it."}}
}

func (s *Service) answerStatus(context.Context, struct{}) (controller.HealingStatus, error) {
	status := s.status.Load()
	switch {
	case status == nil:
		return controller.HealingStatus{}, meta.ErrNotLeader
	case !s.o.Settings().Healing().Enabled:
		return controller.HealingStatus{Notes: []string{"It is off on the controller. Set " + config.SelfHealing + " on all nodes."}}, nil
	case !status.Enabled:
		return controller.HealingStatus{Enabled: true, Notes: []string{"It is starting."}}, nil
	}
	return *status, nil
}

// Run heals the cluster until ctx, which is one term as the controller, ends. The client's commands have no effect in another term.
func (s *Service) Run(ctx context.Context, client *cluster.Client) {
	defer s.status.Store(nil)
	defer s.audit.Flush()

	var healer controller.Healer
	began := time.Now()
	for pause := time.Duration(0); sleep.For(ctx, pause); {
		image := client.Image()
		settings := s.o.Settings().Healing()
		decision := healer.Review(image, settings, time.Since(began), func() controller.Survey { return s.survey(ctx, image) })
		s.status.Store(&decision.Status)

		s.announceDirs(ctx, decision.Moves)
		// Asking the other nodes takes time, in which a further one may have failed.
		if slices.Equal(image.Brokers(), client.Image().Brokers()) && settings == s.o.Settings().Healing() {
			s.carryOut(ctx, client, image, decision, settings.Rate)
		}
		if decision.Standstills != nil { //rule: the delay outlasts a controller; off: false
			_, _ = client.Operate(ctx, *decision.Standstills) // A later review offers them again.
		}

		pause = reviewEvery
		if decision.Status.Queued > 0 {
			pause = reviewBusyEvery
		}
	}
}

func (s *Service) carryOut(ctx context.Context, client *cluster.Client, image *cluster.Image, d controller.Decision, rate int64) {
	command := cluster.Heal{Lost: d.Lost, Filled: d.Filled, Rate: rate}
	var events []audit.Event
	for _, b := range d.Lost {
		events = append(events, audit.Event{Operation: "node lost", Name: fmt.Sprint(b.NodeID)})
	}
	for _, b := range d.Filled {
		events = append(events, audit.Event{Operation: "node filled", Name: fmt.Sprint(b.NodeID),
			Detail: "as far as its room and the operator's assignments allow"})
	}
	for _, m := range d.Moves {
		command.Moves = append(command.Moves, m.HealingMove)
		events = append(events, moveEvent(image, m))
	}
	if len(events) == 0 {
		return
	}

	outcomes, err := client.Operate(ctx, command)
	for i, e := range events {
		e.Kind = "self-healing"
		if err != nil {
			e.Detail += " (not confirmed)"
			s.audit.Count(e)
		} else if !outcomes[i].Failed() {
			s.audit.Write(e)
		}
	}
}

func moveEvent(image *cluster.Image, m controller.Move) audit.Event {
	name := fmt.Sprintf("%s-%d", image.TopicByID(m.ID.Topic).Name, m.ID.Partition)
	if m.Replicas == nil {
		return audit.Event{Operation: "cancel", Name: name, Detail: m.Reason}
	}
	return audit.Event{Operation: "reassign", Name: name, Detail: fmt.Sprintf("from %v to %v: %s", m.From, m.Replicas, m.Reason)}
}
