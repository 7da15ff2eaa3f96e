package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench"
	"millrace/bench/peer"
	"millrace/bench/tune/needs"
	"millrace/internal/sleep"
	"millrace/perf/proc"
)

// This file observes three nodes. Unlike in the estimate's trial, the clients are real, all replicas compress beside the load, and the
// size at rest is that of the files.

const (
	topic     = "records"
	ageConfig = "millrace.compress.after.ms"

	// The brokers' CPU counts from steadyFrom, when compression has as much to do as ever.
	age        = 8 * time.Second
	steadyFrom = age * 11 / 8
	lifeTime   = 25 * time.Second
	linksTime  = 3 * time.Second
	// stillTime is how long nothing must be due for all to be at rest.
	stillTime = time.Second
	// stepWithin leaves time for a busy host.
	stepWithin = 5 * time.Minute
)

// observed is what three nodes have done: the bytes of a record, and the mean of the nodes.
type observed struct {
	needs.Bytes
	needs.Node
	workerCores float64
}

// site is three nodes in three racks with a topic.
type site struct {
	*peer.Nodes
	endpoints []bench.Endpoint
	admin     *kadm.Client
	topicID   kadm.TopicID
}

// onNodes calls observe with fresh nodes.
func (c *sampleCheck) onNodes(ctx context.Context, setting string, observe func(context.Context, *site) error) (err error) {
	ctx, cancel := context.WithTimeout(ctx, stepWithin)
	defer cancel()
	spec := peer.Millrace("millrace", c.binary, "", []string{setting, "group.initial.rebalance.delay.ms=0"})
	spec.Racks = "abc"
	spec.HasSecret = true
	s := new(site)
	if s.Nodes, err = spec.StartNodes(ctx, c.dir, nodeCount); err != nil {
		return err
	}
	defer func() { err = s.Stop(err) }()
	for _, n := range s.All {
		s.endpoints = append(s.endpoints, bench.LocalEndpoint(n.Admin))
	}

	if s.admin, err = kadm.NewOptClient(s.seed()); err != nil {
		return err
	}
	defer s.admin.Close()
	created, err := s.admin.CreateTopic(ctx, nodeCount, nodeCount, nil, topic)
	if err != nil {
		return err
	}
	s.topicID = created.ID
	return observe(ctx, s)
}

func (s *site) seed() kgo.Opt { return kgo.SeedBrokers(s.All[0].Address) }

func (c *sampleCheck) observeLife(ctx context.Context, o *observed) error {
	return c.onNodes(ctx, fmt.Sprint(ageConfig, "=", age.Milliseconds()), func(ctx context.Context, s *site) error {
		before, err := bench.ReadCounters(ctx, s.endpoints)
		if err != nil {
			return err
		}

		perPartition := int(c.rate * lifeTime.Seconds() / nodeCount)
		records := float64(nodeCount * perPartition)
		var sent produced
		var received [groups]float64
		var failures [groups + 1]error
		var running sync.WaitGroup
		for g := range groups {
			running.Go(func() {
				received[g], failures[g] = s.consume(ctx, nodeCount*perPartition, kgo.ConsumerGroup(fmt.Sprint("group-", g)))
			})
		}
		running.Go(func() { o.Cores = s.steadyCores(ctx) })
		failures[groups] = c.produce(ctx, s, perPartition, &sent)
		running.Wait()
		if err := errors.Join(errors.Join(failures[:]...), s.bringToRest(ctx)); err != nil {
			return err
		}

		grown, err := bench.GrowthSince(ctx, s.endpoints, before)
		if err != nil {
			return err
		}
		all, err := s.CPUTime()
		if err != nil {
			return err
		}
		nodeSeconds := nodeCount * lifeTime.Seconds()
		o.workerCores = (all - s.brokersCPU()).Seconds() / nodeSeconds // They count in full, however far they have lagged.
		o.Cores += o.workerCores
		o.Batches = float64(sent.batchBytes.Load()) / records
		o.Volume = grown.Written() / nodeSeconds
		o.NetworkIn = (float64(sent.requestBytes.Load()) + grown.ToFollowers()) / nodeSeconds
		o.NetworkOut = grown.ToFollowers() / nodeSeconds
		for _, bytes := range received {
			o.NetworkOut += bytes / nodeSeconds
		}
		o.AtRest = s.allocatedBytes() / nodeCount / records

		replayed, err := s.consume(ctx, nodeCount*perPartition)
		o.ReplayFromOtherZone = replayed / records
		return err
	})
}

// observeLinks sends no record twice over a link.
func (c *sampleCheck) observeLinks(ctx context.Context, o *observed) error {
	return c.onNodes(ctx, "millrace.replication.compression=zstd", func(ctx context.Context, s *site) error {
		before, err := bench.ReadCounters(ctx, s.endpoints)
		if err != nil {
			return err
		}
		perPartition := min(int(c.rate*linksTime.Seconds()/nodeCount), len(c.corpus.Records))
		if err := c.produce(ctx, s, perPartition, new(produced)); err != nil {
			return err
		}
		grown, err := bench.GrowthSince(ctx, s.endpoints, before)
		if err != nil {
			return err
		}

		records := float64(nodeCount * perPartition)
		o.ToFollowerCompressed = grown.ToFollowers() / (nodeCount - 1) / records
		dirs, err := s.admin.DescribeAllLogDirs(ctx, kadm.TopicsSet{topic: {0: {}, 1: {}, 2: {}}})
		dirs.Each(func(d kadm.DescribedLogDir) { o.Young += float64(d.Size()) / nodeCount / records })
		return err
	})
}

// steadyCores returns the cores of a broker without its workers. It begins with the load.
func (s *site) steadyCores(ctx context.Context) float64 {
	sleep.For(ctx, steadyFrom)
	before := s.brokersCPU()
	began := time.Now()
	sleep.For(ctx, lifeTime-steadyFrom)
	return (s.brokersCPU() - before).Seconds() / time.Since(began).Seconds() / nodeCount
}

func (s *site) brokersCPU() (sum time.Duration) {
	for _, n := range s.All {
		used, _ := proc.CPUTime(n.PID) // A node that has died fails the load.
		sum += used
	}
	return sum
}

// bringToRest lowers the age, and waits until nothing is due.
func (s *site) bringToRest(ctx context.Context) error {
	if _, err := s.admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: ageConfig, Value: new("200")}}, topic); err != nil {
		return err
	}
	for due := time.Now(); time.Since(due) < stillTime; {
		sleep.For(ctx, stillTime/4) // If ctx ends, the reading fails.
		counters, err := bench.ReadCounters(ctx, s.endpoints)
		if err != nil {
			return fmt.Errorf("wait for compression at rest, which takes only idle CPUs: %w", err)
		}
		if counters.AwaitingCompression() > 0 {
			due = time.Now()
		}
	}
	return nil
}

// allocatedBytes returns what the files of all replicas take, as du counts it.
func (s *site) allocatedBytes() (bytes float64) {
	const blockBytes = 512
	dirs, _ := filepath.Glob(filepath.Join(s.Dir, "*", "data", fmt.Sprintf("%x-*", s.topicID[:]))) // The pattern is valid.
	for _, dir := range dirs {
		_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
			var stat syscall.Stat_t
			if syscall.Lstat(path, &stat) == nil {
				bytes += float64(stat.Blocks * blockBytes)
			}
			return nil
		})
	}
	return bytes
}
