package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// faultsMax limits the errors reported for one resource, since a client can send any number of invalid configs.
const faultsMax = 20

// CheckTopicConfigs validates each override of a topic on its own; Resolver.CheckTopic checks them against each other. The
// error is an *Error, or Faults if there are several.
func CheckTopicConfigs(configs map[string]string) error {
	var faults []error
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		if len(faults) == faultsMax {
			break
		}
		d := TopicDefinition(name)
		if d == nil {
			faults = append(faults, unknown(ScopeTopic, name))
		} else if _, err := d.parse(configs[name]); err != nil {
			faults = append(faults, err)
		}
	}
	return join(faults)
}

// checkLags checks that the minimum compaction lag does not exceed the maximum. prefix is prepended to both setting names.
func checkLags(prefix string, lag func(name string) int64) error {
	least, most := lag(prefix+"min.compaction.lag.ms"), lag(prefix+"max.compaction.lag.ms")
	if least <= most {
		return nil
	}
	return &Error{Kind: KindConflict, Name: prefix + "min.compaction.lag.ms",
		Reason: fmt.Sprintf("%d is more than %smax.compaction.lag.ms, %d", least, prefix, most)}
}

// CheckBrokerConfigs checks that a broker's dynamic configs are known, dynamic, valid and consistent with each other.
func CheckBrokerConfigs(configs map[string]string) error {
	var faults []error
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		if len(faults) == faultsMax {
			break
		}
		d := BrokerDefinition(name)
		switch {
		case d == nil:
			faults = append(faults, unknown(ScopeBroker, name))
		case !d.Dynamic:
			faults = append(faults, &Error{Kind: KindNotDynamic, Name: name})
		default:
			if v, err := d.parse(configs[name]); err != nil {
				faults = append(faults, err)
			} else if name == "max.connections" && v.Number == 0 {
				faults = append(faults, d.invalid(v.Text, "value must be at least 1, or no client could connect to undo it"))
			}
		}
	}
	if len(faults) > 0 {
		return join(faults)
	}

	return checkLags("log.cleaner.", func(name string) int64 {
		d := BrokerDefinition(name)
		if v, err := d.parse(configs[name]); err == nil {
			return v.Number
		}
		return d.defaultValue().Number
	})
}

// OpKind is the type of change that an Op makes.
type OpKind uint8

// The operations of IncrementalAlterConfigs (KIP-339).
const (
	Set OpKind = iota + 1
	Delete
	Append
	Subtract
)

// Op is one change of one config.
type Op struct {
	Kind  OpKind
	Name  string
	Value string
	Null  bool // the value was null, which only Delete allows
}

// Alter returns a copy of current with all ops applied. If it returns an error, none of them may be applied. As in Kafka,
// Append and Subtract start from the default if the config is not set. The caller must refuse duplicate names; here the last
// one wins.
func Alter(scope Scope, current map[string]string, ops []Op) (map[string]string, error) {
	next := maps.Clone(current)
	if next == nil {
		next = map[string]string{}
	}

	var faults []error
	for _, op := range ops {
		if len(faults) == faultsMax {
			break
		}
		if err := alterOne(scope, next, op); err != nil {
			faults = append(faults, err)
		}
	}
	if len(faults) > 0 {
		return nil, join(faults)
	}
	// The values that a topic inherits from a mirror's source are kept, but their stored names would not pass the check.
	return next, CheckConfigs(scope, OwnConfigs(next))
}

// CheckConfigs checks the overrides of a resource. Those of a topic also have to pass Resolver.CheckTopic.
func CheckConfigs(scope Scope, configs map[string]string) error {
	switch scope {
	case ScopeTopic:
		return CheckTopicConfigs(configs)
	case ScopeGroup:
		return CheckGroupConfigs(configs)
	}
	return CheckBrokerConfigs(configs)
}

// alterOne applies op to next in place. It leaves the validation of the value to Alter.
func alterOne(scope Scope, next map[string]string, op Op) error {
	d := definition(scope, op.Name)
	switch {
	case op.Kind == Delete:
		// A config that an older version stored must be deletable even if this version does not know it.
		if _, stored := next[op.Name]; d == nil && !stored {
			return unknown(scope, op.Name)
		}
		delete(next, op.Name)
		return nil
	case d == nil:
		return unknown(scope, op.Name)
	case op.Null:
		return Null(op.Name)
	case op.Kind == Set:
		next[op.Name] = op.Value
		return nil
	case op.Kind != Append && op.Kind != Subtract:
		return &Error{Kind: KindInvalid, Name: op.Name, Value: op.Value, Reason: fmt.Sprintf("operation %d is unknown", op.Kind)}
	case d.Type != List:
		return &Error{Kind: KindNotList, Name: op.Name}
	}

	value, stored := next[op.Name]
	if !stored {
		value = d.Default
	}
	elements := slices.Collect(splitList(value))
	for e := range splitList(op.Value) {
		at := slices.Index(elements, e)
		switch {
		case op.Kind == Append && at < 0:
			elements = append(elements, e)
		case op.Kind == Subtract && at >= 0:
			elements = slices.Delete(elements, at, at+1)
		}
	}
	next[op.Name] = strings.Join(elements, ",")
	return nil
}
