package config

import (
	"fmt"
	"math"
	"strings"
)

// A group config KIND.NAME has its default in the broker setting group.KIND.NAME, and is bounded by group.KIND.min.NAME and
// group.KIND.max.NAME where those exist.

// boundNames returns the names that the bounds of a group config would have.
func boundNames(name string) (low, high string) {
	kind, rest, _ := strings.Cut(name, ".")
	rest = strings.TrimPrefix(rest, "num.") // group.streams.max.standby.replicas
	return "group." + kind + ".min." + rest, "group." + kind + ".max." + rest
}

// boundsOf returns the inclusive range allowed for a group config. setting looks up a broker setting.
func boundsOf(name string, setting func(name string) Parsed) (low, high int64) {
	bound := func(name string, none int64) int64 {
		if d := theTable().brokerByName[name]; d != nil && d.Standing == Effective {
			return setting(name).Number
		}
		return none
	}
	lowName, highName := boundNames(name)
	low, high = bound(lowName, math.MinInt64), bound(highName, math.MaxInt64)
	return low, high
}

// bounded returns the broker settings that give a group config its default and its bounds.
func bounded(config *Definition, floor int64, low, high string) []*Definition {
	lowName, highName := boundNames(config.Name)
	return []*Definition{
		numbered("group."+config.Name, config.Type, config.Default, floor,
			"Default of "+config.Name+" for groups that do not set it. "+config.Doc),
		numbered(lowName, Int, low, floor, "The lowest "+config.Name+" that a group may set."),
		numbered(highName, Int, high, floor, "The highest "+config.Name+" that a group may set."),
	}
}

// groupValue returns the effective value of a group config. A value stored under earlier bounds is clamped to the current ones.
func (r *Resolver) groupValue(name string, overrides map[string]string) Parsed {
	d := GroupDefinition(name)
	v := d.defaultValue()
	if all := r.search(d, overrides); len(all) > 0 {
		v = all[0].parsed
	}
	low, high := boundsOf(name, r.broker)
	v.Number = min(max(v.Number, low), high)
	return v
}

// sessionOf returns the name of the matching session timeout if name is a heartbeat interval.
func sessionOf(name string) (session string, ok bool) {
	kind, ok := strings.CutSuffix(name, ".heartbeat.interval.ms")
	return kind + ".session.timeout.ms", ok
}

// CheckGroup checks a group's overrides, which must be valid individually. It reports values outside the broker's bounds, and
// heartbeat intervals that are not shorter than the session timeout.
func (r *Resolver) CheckGroup(overrides map[string]string) error {
	var faults, conflicts []error
	for _, d := range GroupDefinitions() {
		if value, set := overrides[d.Name]; set {
			low, high := boundsOf(d.Name, r.broker)
			if v, err := d.parse(value); err == nil && (v.Number < low || v.Number > high) {
				faults = append(faults, &Error{Kind: KindInvalid, Name: d.Name, Value: value,
					Reason: "must be " + rangeText(low, high) + ", as the broker's settings say"})
			}
		}

		if session, ok := sessionOf(d.Name); ok {
			interval := r.groupValue(d.Name, overrides).Number
			timeout := r.groupValue(session, overrides).Number
			if interval >= timeout {
				conflicts = append(conflicts, &Error{Kind: KindConflict, Name: d.Name, Reason: fmt.Sprintf(
					"%d must be below %s, %d, or members would be removed between two heartbeats: set both", interval, session, timeout)})
			}
		}
	}

	if len(faults) > 0 {
		return join(faults)
	}
	return join(conflicts)
}

func rangeText(low, high int64) string {
	if high == math.MaxInt64 {
		return fmt.Sprint("at least ", low)
	}
	return fmt.Sprintf("in the range %d to %d inclusive", max(low, 0), high)
}

// compareGroupBounds reports the defaults of group configs that are out of their bounds. It also reports bounds in the wrong order, and a
// heartbeat interval that is not below its session timeout. A config's first synonym is the broker setting that holds its default.
func (p *brokerParser) compareGroupBounds() {
	for _, d := range GroupDefinitions() {
		if len(d.Synonyms) == 0 {
			continue
		}
		name := d.Synonyms[0].Name
		lowName, highName := boundNames(d.Name)
		low, high := boundsOf(d.Name, p.value)
		switch {
		case low > high:
			p.fault(lowName, "is above "+highName)
		case p.value(name).Number > high && low == math.MinInt64:
			p.fault(name, "is above "+highName)
		case p.value(name).Number < low && high == math.MaxInt64:
			p.fault(name, "is below "+lowName)
		case p.value(name).Number < low || p.value(name).Number > high:
			p.fault(name, "must be from "+lowName+" to "+highName)
		}

		if session, ok := sessionOf(name); ok && p.value(name).Number >= p.value(session).Number {
			p.fault(name, "must be below "+session+", or members would be removed between two heartbeats")
		}
	}
}
