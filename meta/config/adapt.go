package config

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"millrace/internal/units"
)

// adapt rewrites a static setting that Kafka would accept into the form that the table accepts, or removes it with a notice. An
// unknown name that must prevent startup stays, for check to report.
func (p *brokerParser) adapt(name string) {
	s := p.settings[name]
	d := BrokerDefinition(name)
	text := strings.TrimSpace(s.Value)
	if s.Replaces != "" {
		p.notice(name, "replaces the different value at "+s.Replaces)
	}

	ignored := ""
	switch {
	case d == nil:
		ignored = whyIgnored(name, s)
	case name == "broker.id" && text == "-1": // Kafka's default, which means "not set"
		delete(p.settings, name)
		return
	case name == "replica.selector.class" && text != rackAwareSelector && s.Lenient:
		ignored = "ignored: Java classes cannot be loaded, so consumers read from leaders; " + rackAwareSelector + " is built in"
	case name == "authorizer.class.name" && text == "kafka.security.authorizer.AclAuthorizer": // ZooKeeper-era; same rules
		s.Value = StandardAuthorizer
	case name == "group.consumer.migration.policy":
		s.Value = strings.ToLower(text)
	case name == "group.consumer.assignors":
		const builtIn = "org.apache.kafka.coordinator.group.assignor."
		s.Value = strings.NewReplacer(builtIn+"UniformAssignor", "uniform", builtIn+"RangeAssignor", "range").Replace(text)
	default:
		if plain, err := units.Config(name, text); err == nil && plain != text { // check explains an error.
			s.Value, text = plain, plain
		}
		if bound, ok := nearestSupported(d, text); ok {
			s.Value = strconv.FormatInt(bound, 10)
			p.notice(name, fmt.Sprintf("%s counts as %d, the nearest supported value", clip(text), bound))
		}
	}

	p.settings[name] = s
	if ignored != "" {
		p.notice(name, ignored)
		delete(p.settings, name)
	}
}

// nearestSupported clamps a number that Kafka accepts but the table does not. ok is false if no clamping applies.
func nearestSupported(d *Definition, text string) (bound int64, ok bool) {
	kafkaLow := math.Inf(-1) // Kafka refuses lower values too, so they are not clamped.
	low, high := math.Inf(-1), math.Inf(1)
	switch d.Name {
	case "connections.max.idle.ms", "log.retention.ms", "log.retention.minutes", "log.retention.hours":
		low = -1
	case "group.initial.rebalance.delay.ms", "group.min.session.timeout.ms", "group.max.session.timeout.ms",
		"offset.metadata.max.bytes", "log.flush.interval.ms", "log.roll.jitter.ms":
		low = 0
	case "log.roll.ms":
		low = 1
	case "log.cleaner.backoff.ms", connectionRate:
		kafkaLow, low = 0, 1
	case "log.cleaner.dedupe.buffer.size":
		low = 1 << 20
	case "log.cleaner.io.max.bytes.per.second", "socket.request.max.bytes":
		kafkaLow, low = 1, 1024
	case "quota.window.num", "controller.quota.window.num":
		high = 100
	case "quota.window.size.seconds", "controller.quota.window.size.seconds":
		high = 3600
	case "max.incremental.fetch.session.cache.slots":
		high = 1_000_000
	default:
		return 0, false
	}

	v, err := (&Definition{Type: d.Type}).parse(text)
	n := v.Double + float64(v.Number) // Only one of the two is set, depending on the type.
	kafkaAccepts := err == nil && n >= kafkaLow
	unsupported := n < low || n > high
	return int64(min(max(n, low), high)), kafkaAccepts && unsupported
}

const derivedFrom = "derived from "

// derive sets name to a value implied by the setting from, so that DescribeConfigs and --print-config show that value too.
func (p *brokerParser) derive(name string, value int64, from string) {
	p.settings[name] = Setting{Value: strconv.FormatInt(value, 10), Origin: derivedFrom + from}
	p.check(name, p.settings[name])
}

// fitRequestQueue raises queued.max.request.bytes to fit the largest request and the largest decoded batch. Files written for
// Kafka need this: its queue is unbounded by default, and it has no limit on decoded batches.
func (p *brokerParser) fitRequestQueue() {
	const (
		name    = "queued.max.request.bytes"
		request = "socket.request.max.bytes"
		decoded = "millrace.produce.decoded.bytes.max"
	)
	given := p.value(name).Number
	largest := request
	if p.value(decoded).Number > p.value(request).Number {
		largest = decoded
	}
	needed := p.value(largest).Number
	roomy := max(needed, p.value(request).Number*5/4) // one request may take only seven eighths of the queue

	// isGiven is false for the default, and for a value that fitMemory has derived from the memory limit.
	switch {
	case !p.isGiven(name) && given < roomy:
		needed = roomy
	case given >= needed:
		return
	case given <= 0:
		needed = max(roomy, BrokerDefinition(name).defaultValue().Number)
		p.notice(name, fmt.Sprintf("counts as %d: the queue is always bounded, and backpressure holds further requests", needed))
	case given >= p.value(request).Number && !p.isSet(decoded):
		p.notice(name, fmt.Sprintf("counts as %d, the value of %s", needed, decoded))
	default:
		return // The settings contradict each other, which compare reports.
	}
	p.derive(name, needed, largest)
}
