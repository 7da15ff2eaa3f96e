package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

const rackTags = "streams.rack.aware.assignment.tags"

// Streams holds the values that take effect for one streams group (KIP-1071).
type Streams struct {
	Session      time.Duration // streams.session.timeout.ms
	Heartbeat    time.Duration // streams.heartbeat.interval.ms
	Assignment   time.Duration // streams.assignment.interval.ms
	InitialDelay time.Duration // streams.initial.rebalance.delay.ms
	Standbys     int           // streams.num.standby.replicas
	MembersMax   int           // group.streams.max.size

	RackTags           []string      // streams.rack.aware.assignment.tags
	TaskOffsetInterval time.Duration // streams.task.offset.interval.ms
	RecoveryLag        int64         // streams.acceptable.recovery.lag
}

// Streams returns the effective settings of a streams group with these overrides.
func (r *Resolver) Streams(overrides map[string]string) Streams {
	number := func(name string) int64 { return r.groupValue(name, overrides).Number }
	return Streams{
		Session:      milliseconds(number("streams.session.timeout.ms")),
		Heartbeat:    milliseconds(number("streams.heartbeat.interval.ms")),
		Assignment:   milliseconds(number("streams.assignment.interval.ms")),
		InitialDelay: milliseconds(number("streams.initial.rebalance.delay.ms")),
		Standbys:     int(number("streams.num.standby.replicas")),
		MembersMax:   int(r.broker("group.streams.max.size").Number),

		RackTags:           r.groupValue(rackTags, overrides).List,
		TaskOffsetInterval: milliseconds(number("streams.task.offset.interval.ms")),
		RecoveryLag:        number("streams.acceptable.recovery.lag"),
	}
}

// streamsConfigs lists the configs of streams groups, and the broker's settings for them.
func streamsConfigs() (group, broker []*Definition) {
	// value is the default and floor the least valid value. low and high are the defaults of the broker's bounds, or empty if there
	// is no such bound. fallback is the broker setting that holds the default.
	add := func(name, value string, floor int64, low, high, doc string) (fallback *Definition) {
		d := withSynonym("group."+name, numbered(name, Int, value, floor, doc))
		settings := bounded(d, floor, low, high)
		group = append(group, d)
		for _, s := range settings {
			if s.Default != "" {
				broker = append(broker, s)
			}
		}
		return settings[0]
	}

	add("streams.session.timeout.ms", "45000", 1, "45000", "60000",
		"How long the coordinator waits for a heartbeat from a member of a streams group before it reassigns the member's tasks.")
	add("streams.heartbeat.interval.ms", "5000", 1, "5000", "15000", "How often members of a streams group are told to send heartbeats.")
	dynamic(add("streams.assignment.interval.ms", "1000", 0, "0", "15000",
		"The minimum time between two computations of a streams group's assignment."))
	add("streams.initial.rebalance.delay.ms", "3000", 0, "", "",
		"How long an empty streams group waits for more members before it assigns tasks.")
	add("streams.num.standby.replicas", "0", 0, "", "2",
		"The number of standby replicas, which are copies in other processes, of each stateful task's state.")
	add("streams.task.offset.interval.ms", "60000", 1, "15000", "",
		"How often members of a streams group report the offsets of their state, by which the broker finds the best place for a task.")
	unlisted(group[len(group)-1])

	lag := withSynonym("group.streams.acceptable.recovery.lag", numbered("streams.acceptable.recovery.lag", Long, "10000", 0,
		"The lag in records up to which a task's state counts as caught up. It is passed on to the members of a streams group."))
	tags := &Definition{Name: rackTags, Type: List, Check: tagKeys, Synonyms: []Synonym{{Name: "group." + rackTags, Factor: 1}},
		Doc: "The client tags (client.tag.KEY) in whose values a task and its standbys should differ."}
	group = append(group, unlisted(lag), tags,
		&Definition{Name: "streams.assignor.name", Type: String, Default: "sticky", Standing: Refused,
			Reason: "the only task assignor is sticky, and Java classes cannot be loaded: leave it out",
			Doc:    "The task assignor of a streams group. Only the default is accepted, because Java classes cannot be loaded."},
		unlisted(without(numbered("streams.num.warmup.replicas", Int, "2", 0,
			"The number of warm-up tasks of a streams group. Accepted, and changes nothing: the broker assigns only standbys."))))

	return group, append(broker, bounded(lag, 0, "", "")[0],
		&Definition{Name: "group." + rackTags, Type: List, Doc: "Default of " + rackTags + " for groups that do not set it. " + tags.Doc},
		numbered("group.streams.max.size", Int, "2147483647", 1, "The maximum number of members in a streams group."))
}

func tagKeys(v Parsed) error {
	const tagsMax = 64 // As many as a member may have.
	switch {
	case len(v.List) > tagsMax:
		return fmt.Errorf("it has %d keys, %d are allowed", len(v.List), tagsMax)
	case v.Text != "" && len(v.List) != strings.Count(v.Text, ",")+1:
		return errors.New("a key is empty")
	case len(slices.Compact(slices.Sorted(slices.Values(v.List)))) < len(v.List):
		return errors.New("a key is listed twice")
	}
	return nil
}
