package verify

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// configs returns the configs of topics by topic and name.
func (s side) configs(ctx context.Context, topics []string) (map[string]map[string]kadm.Config, error) {
	described, err := s.admin.DescribeTopicConfigs(ctx, topics...)
	all := map[string]map[string]kadm.Config{}
	for _, t := range described {
		err, all[t.Name] = cmp.Or(err, t.Err), map[string]kadm.Config{}
		for _, c := range t.Configs {
			all[t.Name][c.Key] = c
		}
	}
	return all, err
}

// carriesOver reports whether a config is one that the mirror promises to copy; see docs/reference/mirror.md.
func carriesOver(c kadm.Config) bool {
	switch c.Key {
	case "max.message.bytes":
		return c.MaybeValue() != "0" // a fence
	case "retention.ms", "retention.bytes", "cleanup.policy", "delete.retention.ms", "min.compaction.lag.ms", "message.timestamp.type":
		return true
	}
	local := slices.ContainsFunc([]string{"remote.", "local.retention.", "throttled.replicas", "millrace.mqtt."}, func(part string) bool {
		return strings.Contains(c.Key, part)
	})
	return c.Source == kmsg.ConfigSourceDynamicTopicConfig && !local
}

func (c *comparison) configs(ctx context.Context, topics []string) error {
	theirs, err := c.source.configs(ctx, topics)
	ours, other := c.copied.configs(ctx, topics)
	if err = cmp.Or(err, other); err != nil {
		return fmt.Errorf("describe configs: %w", err)
	}
	for _, topic := range topics {
		for _, name := range slices.Sorted(maps.Keys(theirs[topic])) {
			a := theirs[topic][name]
			if b, known := ours[topic][name]; known && carriesOver(a) && a.MaybeValue() != b.MaybeValue() {
				return fmt.Errorf("topic %s: %s is %q on the source and %q in the copy", topic, name, a.MaybeValue(), b.MaybeValue())
			}
		}
	}
	return nil
}

type commit struct {
	group, topic string
	partition    int32
}

func (s side) commits(ctx context.Context, topics []string) (map[commit]int64, error) {
	groups, err := s.admin.ListGroups(ctx)
	maps.DeleteFunc(groups, func(_ string, g kadm.ListedGroup) bool { return g.ProtocolType == "share" })
	all := map[commit]int64{}
	if len(groups) == 0 {
		return all, err
	}
	for id, fetched := range s.admin.FetchManyOffsets(ctx, groups.Groups()...) {
		err = cmp.Or(err, fetched.Err)
		for _, topic := range topics {
			for partition, o := range fetched.Fetched[topic] {
				err = cmp.Or(err, o.Err)
				if o.At >= 0 {
					all[commit{id, topic, partition}] = o.At
				}
			}
		}
	}
	return all, err
}

// offsets waits until the copy of each committed offset is within the range of values that the source has had since the
// comparison began. It may be lower if it is capped at the copy's log end.
func (c *comparison) offsets(ctx context.Context, topics []string) error {
	var first map[commit]int64
	return eventually(ctx, func() error {
		ends, err := c.copied.admin.ListEndOffsets(ctx, topics...)
		ours, oursErr := c.copied.commits(ctx, topics)
		theirs, theirsErr := c.source.commits(ctx, topics)
		if err = cmp.Or(err, ends.Error(), oursErr, theirsErr); err != nil {
			return fmt.Errorf("read committed offsets: %w", err)
		}
		if first == nil {
			first = theirs
		}
		for at, then := range first {
			now, still := theirs[at]
			own, has := ours[at]
			if still && (!has || own < min(then, now, ends[at.topic][at.partition].Offset) || own > max(then, now)) {
				return fmt.Errorf("group %q has offset %d of partition %d of topic %s on the source and %s in the copy",
					at.group, now, at.partition, at.topic, map[bool]string{true: fmt.Sprint(own), false: "none"}[has])
			}
		}
		c.result.Offsets = len(first)
		return nil
	})
}
