package offsetstopic

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"time"

	"millrace/engine/model"
	"millrace/internal/sleep"
	"millrace/kafka/group"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/node"
	"millrace/node/partition"
	"millrace/node/work"
)

const (
	retryPause = time.Second
	// proposalTimeout bounds the wait for a quorum.
	proposalTimeout = 10 * time.Second
	// segmentBytes limits the active segment, which compaction cannot shrink and which a new leader has to read.
	segmentBytes = "33554432"
)

// Options holds the dependencies of a Service. All are required.
type Options struct {
	Node       *node.Node
	Groups     *group.Store
	Partitions *partition.Service
	Logger     *slog.Logger
}

// Service fills the topic while the setting is on and this node leads it.
type Service struct {
	o    Options
	stop context.CancelFunc
	done chan struct{}

	// loop and client are created when this node first becomes leader.
	loop   *work.Serial
	client *partition.Client

	mu      sync.Mutex
	duty    duty
	endDuty context.CancelFunc
}

// duty is the work that the settings and the cluster state require of this node. The zero value means none.
type duty struct {
	refused string // why the setting has no effect
	prepare bool   // the topic is missing or not compacted
	shard   model.ShardID
	epoch   int32 // The leader epoch of shard, if this node leads it; otherwise shard is zero.
}

// Start runs the service until Close.
func Start(o Options) *Service {
	ctx, stop := context.WithCancel(context.Background())
	s := &Service{o: o, stop: stop, done: make(chan struct{}), endDuty: func() {}}
	o.Node.OnSettings(func(*config.Resolver) { s.review() })
	o.Node.Cluster.OnChange(func(cluster.Delta) { s.review() })
	s.review()
	go s.run(ctx)
	return s
}

// Close ends the service. What was not copied yet is left to the topic's next leader.
func (s *Service) Close() {
	s.stop()
	<-s.done
}

func (s *Service) currentDuty() duty {
	n := s.o.Node
	image, settings := n.Image(), n.Settings()
	if !settings.FillsOffsetsTopic() {
		return duty{}
	}
	if err := node.CheckOffsetsTopic(image); err != nil {
		return duty{refused: err.Error()}
	}
	t := image.TopicByName([]byte(node.OffsetsTopic))
	if t == nil || t.Configs["cleanup.policy"] != "compact" {
		return duty{prepare: true}
	}
	if p := t.Partition(0); p.Leader == n.ID {
		return duty{shard: model.ShardID{Topic: t.ID}, epoch: p.LeaderEpoch}
	}
	return duty{}
}

// review cancels the current duty if it no longer applies. Any node may get the duty, so all count its memory.
func (s *Service) review() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.o.Groups.CountCopy(s.o.Node.Settings().FillsOffsetsTopic())
	if s.currentDuty() != s.duty {
		s.endDuty()
	}
}

func (s *Service) run(running context.Context) {
	defer close(s.done)
	for running.Err() == nil {
		ctx, end := context.WithCancel(running)
		s.mu.Lock()
		d := s.currentDuty()
		s.duty, s.endDuty = d, end
		s.mu.Unlock()
		switch {
		case d.refused != "":
			s.o.Logger.Warn(node.OffsetsTopic+" is not filled", "reason", d.refused)
		case d.prepare:
			s.persist(ctx, s.prepare)
		case d != duty{}:
			s.persist(ctx, func(ctx context.Context) error { return s.fill(ctx, d) })
		}
		<-ctx.Done()
		end()
	}
	if s.loop != nil {
		s.loop.Close()
	}
}

// persist repeats attempt until ctx ends. It logs from the tenth failure on, since a starting cluster causes a few.
func (s *Service) persist(ctx context.Context, attempt func(context.Context) error) {
	for tries := 1; ctx.Err() == nil; tries++ {
		if err := attempt(ctx); err != nil && ctx.Err() == nil && tries%60 == 10 {
			s.o.Logger.Warn(node.OffsetsTopic+" is not filled", "reason", err)
		}
		sleep.For(ctx, retryPause)
	}
}

// prepare creates the topic, or enables compaction on the empty placeholder topic. Every node tries until one succeeds.
func (s *Service) prepare(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, proposalTimeout)
	defer cancel()
	n, configs := s.o.Node, map[string]string{"segment.bytes": segmentBytes}
	t := n.Image().TopicByName([]byte(node.OffsetsTopic))
	if t != nil {
		maps.Copy(configs, t.Configs)
	}
	configs["cleanup.policy"] = "compact"
	if t == nil {
		wanted := n.AutoTopic(node.OffsetsTopic)
		wanted.Configs = configs
		if n.Clustered() { // While a cluster is bootstrapping, not all its brokers have registered.
			wanted.ReplicationFactor = int16(min(3, len(n.Raft.Members())))
		}
		results, err := n.CreateTopics(ctx, cluster.CreateTopics{Time: time.Now(), Topics: []cluster.NewTopic{wanted}}, false)
		if err != nil {
			return fmt.Errorf("create the topic: %w", err)
		}
		return results[0].Err()
	}
	if !node.IsInternal(t) {
		return nil // it has just been created, which ends this duty
	}
	outcomes, err := n.Controller.AlterConfigs(ctx, cluster.AlterConfigs{Resources: []cluster.ResourceConfigs{
		{Kind: cluster.TopicResource, Name: t.Name, Version: t.ConfigVersion, Configs: configs}}})
	if err != nil {
		return fmt.Errorf("set cleanup.policy: %w", err)
	}
	return outcomes[0].Err()
}
