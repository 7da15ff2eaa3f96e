package config

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"
)

// Group holds the values that take effect for one group of the consumer protocol.
type Group struct {
	ConsumerSession    time.Duration // consumer.session.timeout.ms
	ConsumerHeartbeat  time.Duration // consumer.heartbeat.interval.ms
	ConsumerAssignment time.Duration // consumer.assignment.interval.ms
	RegexRefresh       time.Duration // group.consumer.regex.refresh.interval.ms
	MaySkip            bool          // millrace.skipping.allowed, for groups of every kind
}

// groupTable lists the configs of groups of every kind.
func groupTable() []*Definition {
	list := []*Definition{
		withSynonym("group.consumer.session.timeout.ms", numbered("consumer.session.timeout.ms", Int, "45000", 1,
			"How long the coordinator waits for a member's heartbeat before it removes the member from the group.")),
		withSynonym("group.consumer.heartbeat.interval.ms", numbered("consumer.heartbeat.interval.ms", Int, "5000", 1,
			"How often members of the group are told to send heartbeats.")),
		withSynonym("group.consumer.assignment.interval.ms", numbered("consumer.assignment.interval.ms", Int, "1000", 0,
			"The minimum time between two computations of the group's assignment. Changes within that time are handled together.")),
		{Name: "millrace.skipping.allowed", Type: Bool, Default: "false",
			Doc: "Whether records may be deleted before the group has read them. If so, that is no trouble and raises no alert."},
	}
	streams, _ := streamsConfigs()
	list = slices.Concat(list, shareGroupConfigs(), streams)
	list = append(list, definitionsOf(NoMeaning, "Whether the group's assignment is computed on a background thread. "+
		"Accepted, and changes nothing: the coordinator computes it directly.", "",
		"consumer.assignor.offload.enable boolean \"true\"\nstreams.assignor.offload.enable boolean \"true\"")...)

	for _, d := range list {
		d.Scope = ScopeGroup
		d.Importance = Medium
		d.Standing = cmp.Or(d.Standing, Effective)
	}
	return list
}

// brokerConsumerGroups lists the broker settings of the consumer protocol (KIP-848). numbered takes the default and then the minimum.
func brokerConsumerGroups() []*Definition {
	policy, policyValid := oneOf("bidirectional", "upgrade", "downgrade", "disabled")
	return []*Definition{
		numbered("group.consumer.session.timeout.ms", Int, "45000", 1,
			"How long the coordinator waits for a heartbeat before it removes a member from a group that uses the consumer protocol."),
		numbered("group.consumer.min.session.timeout.ms", Int, "45000", 1,
			"The lowest consumer.session.timeout.ms that a group may set."),
		numbered("group.consumer.max.session.timeout.ms", Int, "60000", 1,
			"The highest consumer.session.timeout.ms that a group may set."),
		numbered("group.consumer.heartbeat.interval.ms", Int, "5000", 1,
			"How often members of groups that use the consumer protocol are told to send heartbeats."),
		numbered("group.consumer.min.heartbeat.interval.ms", Int, "5000", 1,
			"The lowest consumer.heartbeat.interval.ms that a group may set."),
		numbered("group.consumer.max.heartbeat.interval.ms", Int, "15000", 1,
			"The highest consumer.heartbeat.interval.ms that a group may set."),
		dynamic(numbered("group.consumer.assignment.interval.ms", Int, "1000", 0,
			"The minimum time between two computations of a group's assignment. Changes within that time are handled together.")),
		numbered("group.consumer.min.assignment.interval.ms", Int, "0", 0,
			"The lowest consumer.assignment.interval.ms that a group may set."),
		numbered("group.consumer.max.assignment.interval.ms", Int, "15000", 0,
			"The highest consumer.assignment.interval.ms that a group may set."),
		numbered("group.consumer.regex.refresh.interval.ms", Int, "600000", 10_000,
			"How often the regular expressions of subscriptions are matched again while no topic is created or deleted."),
		numbered("group.consumer.max.size", Int, "2147483647", 1,
			"The maximum number of members in a group that uses the consumer protocol."),
		checked(&Definition{Name: "group.consumer.assignors", Type: List, Default: "uniform,range",
			Doc: "The server-side partition assignors available to groups that use the consumer protocol. " +
				"The first is used if the members do not choose one."},
			assignors, "[uniform, range]"),
		checked(&Definition{Name: "group.consumer.migration.policy", Type: String, Default: "bidirectional",
			Doc: "Whether a group with members may change its protocol: from classic to consumer (upgrade), back " +
				"(downgrade), both or neither. Empty groups always may."},
			policy, policyValid),
	}
}

func assignors(v Parsed) error {
	if len(v.List) == 0 {
		return fmt.Errorf("value must name uniform, range or both")
	}
	for i, name := range v.List {
		if name != "uniform" && name != "range" {
			return fmt.Errorf("there is no assignor %q here, only uniform and range", name)
		}
		if slices.Contains(v.List[:i], name) {
			return fmt.Errorf("%s is listed twice", name)
		}
	}
	return nil
}

// CheckGroupConfigs validates each override of a group on its own.
func CheckGroupConfigs(configs map[string]string) error {
	var faults []error
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		if len(faults) == faultsMax {
			break
		}
		d := GroupDefinition(name)
		if d == nil {
			faults = append(faults, unknown(ScopeGroup, name))
		} else if _, err := d.parse(configs[name]); err != nil {
			faults = append(faults, err)
		}
	}
	return join(faults)
}

// Group returns the effective settings of a group with these overrides.
func (r *Resolver) Group(overrides map[string]string) Group {
	value := func(name string) time.Duration { return milliseconds(r.groupValue(name, overrides).Number) }
	return Group{
		ConsumerSession:    value("consumer.session.timeout.ms"),
		ConsumerHeartbeat:  value("consumer.heartbeat.interval.ms"),
		ConsumerAssignment: value("consumer.assignment.interval.ms"),
		RegexRefresh:       milliseconds(r.broker("group.consumer.regex.refresh.interval.ms").Number),
		MaySkip:            r.groupValue("millrace.skipping.allowed", overrides).Bool,
	}
}

// DescribeGroup returns every config of a group with these overrides, sorted by name.
func (r *Resolver) DescribeGroup(overrides map[string]string) []Entry {
	return r.describe(GroupDefinitions(), overrides)
}
