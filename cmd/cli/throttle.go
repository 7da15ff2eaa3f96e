package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/units"
	"millrace/meta/cluster"
)

// The configs of replication throttles (KIP-73).
const (
	leaderRate       = "leader.replication.throttled.rate"
	followerRate     = "follower.replication.throttled.rate"
	leaderReplicas   = "leader.replication.throttled.replicas"
	followerReplicas = "follower.replication.throttled.replicas"
)

// rateFlag is --throttle in bytes per second; 0 if it is not given.
type rateFlag int64

func (r *rateFlag) add(cmd *cobra.Command) {
	cmd.Flags().Var(r, "throttle",
		"bytes per second, like 50MB, that each broker may send and receive for new replicas; it ends with the moves")
}

func (r *rateFlag) Type() string   { return "rate" }
func (r *rateFlag) String() string { return fmt.Sprint(int64(*r)) }
func (r *rateFlag) Set(text string) error {
	n, err := units.Rate(text)
	*r = rateFlag(n)
	return err
}

// movesCarryRates reports whether the brokers take a throttle as part of a move, so that both end together.
func movesCarryRates(ctx context.Context, s *remote.Session, v *clusterView) bool {
	level, _ := readLevels(ctx, s, v)
	return level >= int16(cluster.LevelMoveRate)
}

// throttleByConfigs sets Kafka's throttle configs while run carries out the moves. Only this process can restore them, so it
// outlasts its terminal until then.
func throttleByConfigs(
	ctx context.Context, s *remote.Session, v *clusterView, moves []move, dirMoves []dirMove, rate rateFlag, run func() error,
) error {
	defer base.PostponeHangup()()
	before, err := readThrottles(ctx, s, v)
	if err != nil {
		return err
	}

	var dirRates map[int32]string
	if dirMoves != nil { // An empty list still removes what an interrupted run has left.
		dirRates, err = throttleDirMoves(ctx, s, v, dirMoves, rate)
	}
	if err == nil {
		err = setThrottles(ctx, s, before.with(v, moves, rate))
	}
	if err == nil {
		err = run()
	}
	return cmp.Or(err, resetThrottles(ctx, s, before.permanent()), restoreDirMoveRates(ctx, s, dirRates))
}

// dropThrottles removes the throttle configs of the reassignments in v, which have been cancelled. Where moves carry their rates,
// the configs are the operator's, unless they name a replica that was being added.
func dropThrottles(ctx context.Context, s *remote.Session, v *clusterView) error {
	current, err := readThrottles(ctx, s, v)
	if err != nil {
		return err
	}
	listed := func(p partitionView) bool {
		list := current[throttleKey{kmsg.ConfigResourceTypeTopic, p.Topic, followerReplicas}]
		return len(p.Adding) > 0 && p.Throttle == 0 && slices.Contains(throttledReplicas(list), throttledReplica(p.Partition, p.Adding[0]))
	}
	if movesCarryRates(ctx, s, v) && !slices.ContainsFunc(v.partitions, listed) {
		return nil
	}
	return resetThrottles(ctx, s, current.permanent())
}

// throttledReplicas splits the value of leaderReplicas or followerReplicas.
func throttledReplicas(list string) []string {
	return strings.Fields(strings.ReplaceAll(list, ",", " "))
}

func throttledReplica(partition, broker int32) string { return fmt.Sprintf("%d:%d", partition, broker) }

// throttles holds the values of the throttle configs of individual topics and brokers. An empty value means not set.
type throttles map[throttleKey]string

type throttleKey struct {
	kind        kmsg.ConfigResourceType
	owner, name string
}

func readThrottles(ctx context.Context, s *remote.Session, v *clusterView) (throttles, error) {
	found := throttles{}
	read := func(kind kmsg.ConfigResourceType, source kmsg.ConfigSource, owners []string, names ...string) error {
		return eachConfig(ctx, s, kind, owners, names, func(owner string, c kmsg.DescribeConfigsResponseResourceConfig) {
			if c.Source == source {
				found[throttleKey{kind, owner, c.Name}] = base.Deref(c.Value)
			}
		})
	}
	var brokers []string
	for _, b := range v.brokers {
		brokers = append(brokers, fmt.Sprint(b.NodeID))
	}
	topicsErr := read(kmsg.ConfigResourceTypeTopic, kmsg.ConfigSourceDynamicTopicConfig, v.topics, leaderReplicas, followerReplicas)
	brokersErr := read(kmsg.ConfigResourceTypeBroker, kmsg.ConfigSourceDynamicBrokerConfig, brokers, leaderRate, followerRate)
	return found, cmp.Or(topicsErr, brokersErr)
}

// permanent returns the throttles that should remain after a reassignment. A list of individual replicas, as opposed to "*",
// was left by an earlier reassignment; the brokers' rates are then taken to be leftovers too.
func (t throttles) permanent() throttles {
	kept := maps.Clone(t)
	maps.DeleteFunc(kept, func(k throttleKey, value string) bool { return k.kind == kmsg.ConfigResourceTypeTopic && value != "*" })
	if len(kept) < len(t) {
		maps.DeleteFunc(kept, func(k throttleKey, _ string) bool { return k.kind == kmsg.ConfigResourceTypeBroker })
	}
	return kept
}

// with returns the config changes that extend these throttles to cover moves.
func (t throttles) with(v *clusterView, moves []move, rate rateFlag) throttles {
	changes, lists := throttles{}, map[throttleKey][]string{}
	for _, m := range moves {
		added := except(m.To, m.From...)
		if len(added) == 0 {
			continue
		}
		for name, ids := range map[string][]int32{leaderReplicas: slices.Concat(m.From, added), followerReplicas: added} {
			key := throttleKey{kmsg.ConfigResourceTypeTopic, m.Topic, name}
			for _, id := range ids {
				lists[key] = append(lists[key], throttledReplica(m.Partition, id))
				if v.registered(id) {
					changes[throttleKey{kmsg.ConfigResourceTypeBroker, fmt.Sprint(id), leaderRate}] = rate.String()
					changes[throttleKey{kmsg.ConfigResourceTypeBroker, fmt.Sprint(id), followerRate}] = rate.String()
				}
			}
		}
	}
	for key, list := range lists {
		if t[key] != "" {
			list = append(list, strings.Split(t[key], ",")...)
		}
		slices.Sort(list)
		changes[key] = strings.Join(slices.Compact(list), ",")
		if t[key] == "*" || len(changes[key]) > math.MaxInt16 {
			changes[key] = "*"
		}
	}
	return changes
}

func setThrottles(ctx context.Context, s *remote.Session, changes throttles) error {
	resources := map[throttleKey]kmsg.IncrementalAlterConfigsRequestResource{}
	for key, value := range changes {
		c := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key.name, Op: kmsg.IncrementalAlterConfigOpDelete}
		if value != "" {
			c.Op, c.Value = kmsg.IncrementalAlterConfigOpSet, &value
		}
		key.name = ""
		resources[key] = kmsg.IncrementalAlterConfigsRequestResource{
			ResourceType: key.kind, ResourceName: key.owner, Configs: append(resources[key].Configs, c),
		}
	}
	for chunk := range slices.Chunk(slices.Collect(maps.Values(resources)), resourcesMax) {
		resp, err := (&kmsg.IncrementalAlterConfigsRequest{Resources: chunk}).RequestWith(ctx, s)
		if err != nil {
			return err
		}
		for _, r := range resp.Resources {
			if err := remote.Refusal(r.ErrorCode, r.ErrorMessage); err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
				return fmt.Errorf("throttle of %s: %w", r.ResourceName, err)
			}
		}
	}
	return nil
}

// resetThrottles restores the permanent throttles, except where a reassignment in progress still needs the current ones.
func resetThrottles(ctx context.Context, s *remote.Session, permanent throttles) error {
	v, err := readView(ctx, s)
	if err != nil {
		return err
	}
	current, err := readThrottles(ctx, s, v)
	if err != nil {
		return err
	}
	needed := map[string]bool{}
	for _, p := range v.partitions {
		if p.moving() && current[throttleKey{kmsg.ConfigResourceTypeTopic, p.Topic, leaderReplicas}] != "" {
			needed[p.Topic] = true
		}
	}
	changes := throttles{}
	for key, value := range current {
		if value != permanent[key] && (len(needed) == 0 || key.kind == kmsg.ConfigResourceTypeTopic && !needed[key.owner]) {
			changes[key] = permanent[key]
		}
	}
	return setThrottles(ctx, s, changes)
}
