package storage

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

// load adds to a workload what the checker lacks: groups of several members whose commits are known, and topics that come and go.
type load struct {
	*checker.Workload
	expires bool // retention may take records before a group has read them

	mu        sync.Mutex
	committed map[string]map[int32]int64 // acknowledged, by group and partition
	exists    map[string]bool            // by topic; one whose creation or deletion is in doubt has no entry
}

// startGroups starts a group of each protocol, with members that stay and visitors that keep joining and leaving.
func (l *load) startGroups(partitions, members, visitors int, more ...kgo.Opt) {
	classic, modern := bt.FreshName("classic"), bt.FreshName("modern")
	l.committed = map[string]map[int32]int64{classic: {}, modern: {}}
	for group, protocol := range map[string][]kgo.Opt{classic: nil, modern: {kgo.ServerSideBalancer()}} {
		next, options := make([]atomic.Int64, partitions), slices.Concat(protocol, more)
		l.Consumed[group] = next
		for range members {
			l.Reading.Go(func() { l.consume(l.WhileOpen, group, next, options) })
		}
		for range visitors {
			lab.RepeatUntilDone(l.WhileProducing, &l.Reading, 0, func() {
				visit, cancel := context.WithTimeout(l.WhileOpen, rand.N(2*time.Second))
				defer cancel()
				l.consume(visit, group, next, options)
			})
		}
	}
}

// consume is a member until ctx is canceled, and commits after each poll.
func (l *load) consume(ctx context.Context, group string, next []atomic.Int64, options []kgo.Opt) {
	c, err := kgo.NewClient(append(l.Options(kgo.ConsumerGroup(group), kgo.ConsumeTopics(l.Topic.Name), kgo.DisableAutoCommit(),
		kgo.BlockRebalanceOnPoll(), kgo.HeartbeatInterval(100*time.Millisecond), kgo.SessionTimeout(3*time.Second)), options...)...)
	if err != nil {
		l.Lab.T.Error(err)
		return
	}
	defer c.CloseAllowingRebalance()
	for ; ctx.Err() == nil; c.AllowRebalance() {
		records := c.PollFetches(ctx).Records()
		l.mu.Lock()
		for _, r := range records {
			if l.expires {
				l.ReadRecord(group, r)
			} else {
				l.Deliver(group, next, checker.LogSlot{Partition: r.Partition, Offset: r.Offset}, r.Value)
			}
		}
		l.mu.Unlock()

		// A commit that ctx canceled could take effect unnoticed, and awaitCommits would wait for records that nobody reads again.
		commit, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
		if len(records) > 0 && c.CommitRecords(commit, records...) == nil {
			l.mu.Lock()
			for _, r := range records {
				l.committed[group][r.Partition] = max(l.committed[group][r.Partition], r.Offset+1)
			}
			l.mu.Unlock()
		}
		cancel()
	}
}

// commits returns the acknowledged offsets of a group, by partition.
func (l *load) commits(group string) map[int32]int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.committed[group])
}

// awaitCommits waits until both groups have committed at least the given offsets.
func (l *load) awaitCommits(offsets map[int32]int64) {
	l.Lab.T.Helper()
	for group := range l.committed {
		for p, offset := range offsets {
			l.Await(fmt.Sprintf("%s commits %d in partition %d", group, offset, p), func() bool { return l.commits(group)[p] >= offset })
		}
	}
}

// finishReading stops all clients, once the groups have committed all records.
func (l *load) finishReading() {
	l.Lab.T.Helper()
	l.FinishProducing()
	l.awaitCommits(l.Mark().Ends)
	l.Close()
}

// checkCommits checks that every acknowledged commit of the groups is still there.
func (l *load) checkCommits() {
	l.Lab.T.Helper()
	for group := range l.committed {
		due := l.commits(group)
		asked := []kmsg.OffsetFetchRequestTopic{{Topic: l.Topic.Name, Partitions: slices.Collect(maps.Keys(due))}}
		resp := l.Lab.Nodes[0].Request(l.Lab.T, &kmsg.OffsetFetchRequest{Group: group, Topics: asked}, 7).(*kmsg.OffsetFetchResponse)
		bt.Want(l.Lab.T, "OffsetFetch of "+group, resp.ErrorCode, bt.ErrNone)
		for _, topic := range resp.Topics {
			for _, p := range topic.Partitions {
				if want := due[p.Partition]; p.Offset < want {
					l.Report("commit fell back", "%s has %d in partition %d after %d", group, p.Offset, p.Partition, want)
				}
			}
		}
	}
}

// startTopics creates topics under new names, and deletes all but the last few.
func (l *load) startTopics() {
	l.exists = map[string]bool{}
	admin := kadm.NewClient(l.Client(kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond })))
	count, made := 0, []string{}
	locked := func(change func()) {
		l.mu.Lock()
		defer l.mu.Unlock()
		change()
	}
	lab.RepeatUntilDone(l.WhileProducing, &l.Producing, 0, func() {
		count++
		name := fmt.Sprint("comes-and-goes-", count)
		if _, err := admin.CreateTopic(l.WhileProducing, 3, 1, nil, name); err == nil {
			locked(func() { l.exists[name] = true })
			made = append(made, name)
		}
		if len(made) > 5 {
			name, made = made[0], made[1:]
			locked(func() { delete(l.exists, name) })
			if _, err := admin.DeleteTopic(l.WhileProducing, name); err == nil {
				locked(func() { l.exists[name] = false })
			}
		}
	})
}

// checkTopics checks that every acknowledged creation and deletion still holds. The lock keeps further deletions from being sent.
func (l *load) checkTopics() {
	l.Lab.T.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	partitions := map[string]int{}
	for _, topic := range l.Lab.Nodes[0].Request(l.Lab.T, kmsg.NewPtrMetadataRequest(), 12).(*kmsg.MetadataResponse).Topics {
		partitions[*topic.Topic] = len(topic.Partitions)
	}
	for name, exists := range l.exists {
		if n, listed := partitions[name]; exists && n != 3 {
			l.Report("lost", "topic %s was created, and has %d partitions", name, n)
		} else if !exists && listed {
			l.Report("came back", "topic %s was deleted", name)
		}
	}
}
