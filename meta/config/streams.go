package config

import (
	"strings"
	"time"
)

// Streams holds the values that take effect for one streams group (KIP-1071).
type Streams struct {
	Session      time.Duration // streams.session.timeout.ms
	Heartbeat    time.Duration // streams.heartbeat.interval.ms
	Assignment   time.Duration // streams.assignment.interval.ms
	InitialDelay time.Duration // streams.initial.rebalance.delay.ms
	Standbys     int           // streams.num.standby.replicas
	MembersMax   int           // group.streams.max.size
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
	}
}

// OfStreamsGroups returns the name of a config in configs that applies only to streams groups, or "" if there is none.
func OfStreamsGroups(configs map[string]string) string {
	for _, d := range GroupDefinitions() {
		if _, set := configs[d.Name]; set && strings.HasPrefix(d.Name, "streams.") {
			return d.Name
		}
	}
	return ""
}

// streamsConfigs lists the configs of streams groups, and the broker's settings for them.
func streamsConfigs() (group, broker []*Definition) {
	add := func(name, value string, floor int64, low, high, doc string) (fallback *Definition) {
		d := numbered(name, Int, value, floor, "group."+name, doc)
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
	return group, append(broker, numbered("group.streams.max.size", Int, "2147483647", 1, "",
		"The maximum number of members in a streams group."))
}
