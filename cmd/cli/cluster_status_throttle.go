package cli

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
)

// The configs of replication throttles (KIP-73).
const (
	leaderRate       = "leader.replication.throttled.rate"
	followerRate     = "follower.replication.throttled.rate"
	leaderReplicas   = "leader.replication.throttled.replicas"
	followerReplicas = "follower.replication.throttled.replicas"
)

// laggard is a replica outside the ISR whose broker runs.
type laggard struct {
	replicaName
	leader int32
}

// throttleSide is the leader's or the follower's half of a replication throttle.
type throttleSide struct {
	rate, replicas string // the names of its configs
	broker         func(laggard) int32
}

// adviseOnThrottles names the configs that limit followers which are catching up.
func adviseOnThrottles(ctx context.Context, s *remote.Session, c *clusterStatus, v *clusterView) {
	var laggards []laggard
	for _, p := range c.Affected {
		for _, id := range except(p.Replicas, p.ISR...) {
			ownRate := p.Throttle > 0 && slices.Contains(p.Adding, id)
			if p.Leader >= 0 && v.up(id) && !ownRate {
				laggards = append(laggards, laggard{replicaName{p.topicPartition, id}, p.Leader})
			}
		}
	}

	for _, side := range []throttleSide{
		{leaderRate, leaderReplicas, func(l laggard) int32 { return l.leader }},
		{followerRate, followerReplicas, func(l laggard) int32 { return l.broker }},
	} {
		advice, err := throttleAdvice(ctx, s, side, laggards)
		if err != nil {
			c.notice("The replication throttles could not be read: %s.", escape.Text(err.Error()))
			return
		}
		for _, text := range advice {
			c.notice("%s", text)
		}
	}
}

func throttleAdvice(ctx context.Context, s *remote.Session, side throttleSide, laggards []laggard) (advice []string, _ error) {
	lists := map[string][]string{}
	for _, l := range laggards {
		lists[l.Topic] = nil
	}
	err := eachConfig(ctx, s, kmsg.ConfigResourceTypeTopic, slices.Sorted(maps.Keys(lists)), []string{side.replicas},
		func(topic string, c kmsg.DescribeConfigsResponseResourceConfig) {
			lists[topic] = strings.Fields(strings.ReplaceAll(base.Deref(c.Value), ",", " "))
		})
	if err != nil {
		return nil, err
	}

	listed := map[string][]laggard{} // by the broker whose rate applies
	for _, l := range laggards {
		list, broker := lists[l.Topic], side.broker(l)
		if slices.Contains(list, "*") || slices.Contains(list, fmt.Sprintf("%d:%d", l.Partition, broker)) {
			listed[fmt.Sprint(broker)] = append(listed[fmt.Sprint(broker)], l)
		}
	}

	err = eachConfig(ctx, s, kmsg.ConfigResourceTypeBroker, slices.Sorted(maps.Keys(listed)), []string{side.rate},
		func(broker string, c kmsg.DescribeConfigsResponseResourceConfig) {
			rate, err := strconv.ParseInt(strings.TrimSpace(base.Deref(c.Value)), 10, 64)
			if err != nil || rate < 0 || rate == math.MaxInt64 || len(listed[broker]) == 0 {
				return
			}
			first := listed[broker][0]
			advice = append(advice, fmt.Sprintf("A throttle of %s/s holds back %s, such as %s on node %d: `millrace %s` lifts it.",
				base.Size(rate), base.Count(int64(len(listed[broker])), "follower"), escape.Text(first.label()), first.broker,
				liftCommand(c.Source, broker, side.rate)))
		})
	return advice, err
}

// liftCommand returns the command that removes a broker's rate, which depends on where that is set.
func liftCommand(source kmsg.ConfigSource, broker, name string) string {
	switch source {
	case kmsg.ConfigSourceDynamicBrokerConfig:
		return fmt.Sprintf("config delete broker %s %s", broker, name)
	case kmsg.ConfigSourceDynamicDefaultBrokerConfig:
		return "config delete brokers " + name
	}
	return fmt.Sprintf("config set broker %s %s=-1", broker, name)
}
