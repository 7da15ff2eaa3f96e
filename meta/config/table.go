package config

import (
	"iter"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// table holds the definitions of all settings, sorted by name.
type table struct {
	topic, broker, group                   []*Definition
	topicByName, brokerByName, groupByName map[string]*Definition
}

// theTable is built on first use and never changed.
var theTable = sync.OnceValue(func() *table {
	t := &table{topic: topicTable(), group: groupTable()}
	t.broker = brokerTable()
	for _, d := range t.topic {
		t.broker = append(t.broker, synonymDefinitions(d)...)
	}

	t.topicByName = index(t.topic)
	t.brokerByName = index(t.broker)
	t.groupByName = index(t.group)

	// A retired setting is found by its name, and is in no list.
	keep := retiredKeep()
	t.topicByName[keep.Name] = keep
	t.brokerByName[keep.Name] = synonymDefinitions(keep)[0]
	return t
})

// index sorts definitions in place, and returns them keyed by name.
func index(definitions []*Definition) map[string]*Definition {
	slices.SortFunc(definitions, func(a, b *Definition) int { return strings.Compare(a.Name, b.Name) })
	byName := make(map[string]*Definition, len(definitions))
	for _, d := range definitions {
		byName[d.Name] = d
	}
	return byName
}

// synonymDefinitions returns the broker settings that hold the default of a topic config. The first has the config's type and
// is dynamic; the others are older forms in minutes or hours.
func synonymDefinitions(topic *Definition) []*Definition {
	var list []*Definition
	for i, s := range topic.Synonyms {
		d := &Definition{
			Name: s.Name, Scope: ScopeBroker, Standing: topic.Standing, Importance: Medium,
			Type: topic.Type, Default: topic.Default, Check: topic.Check, Valid: topic.Valid, Reason: topic.Reason, Unlisted: topic.Unlisted,
			Doc:   "Default of " + topic.Name + " for topics that do not set it. " + topic.Doc,
			short: "Default of " + topic.Name + ": " + firstSentence(topic.Doc),
		}

		last := i == len(topic.Synonyms)-1
		if i == 0 {
			d.Dynamic = true
			d.Null = !last || s.Null
		} else {
			d.Type = Int
			d.Doc = "Default of " + topic.Name + " in " + unitOf(s.Factor) + ", used if " + topic.Synonyms[0].Name + " is not set. " +
				topic.Doc
			d.short = "Default of " + topic.Name + " in " + unitOf(s.Factor) + ": " + firstSentence(topic.Doc)
			d.Null = !last
			d.Check, d.Valid = olderForm(topic, s.Factor)
			if last {
				d.Default = strconv.FormatInt(topic.defaultValue().Number/s.Factor, 10)
			}
		}

		if d.Null {
			d.Default = ""
		}
		list = append(list, d)
	}
	return list
}

// olderForm returns a check that converts a value in minutes or hours to milliseconds and applies the topic config's check.
func olderForm(topic *Definition, factor int64) (func(Parsed) error, string) {
	check := func(v Parsed) error {
		v.Number = scale(v.Number, factor)
		if topic.Check != nil {
			return topic.Check(v)
		}
		return nil
	}
	return check, topic.Valid
}

// scale multiplies n by factor. It leaves negative numbers, which mean "forever", unchanged.
func scale(n, factor int64) int64 {
	if n < 0 {
		return n
	}
	return n * factor
}

func unitOf(factor int64) string {
	if factor == 60_000 {
		return "minutes"
	}
	return "hours"
}

// TopicDefinitions returns the configs of topics in the order of their names. The slice must not be changed.
func TopicDefinitions() []*Definition { return theTable().topic }

// BrokerDefinitions returns the settings of brokers in the order of their names. The slice must not be
// changed.
func BrokerDefinitions() []*Definition { return theTable().broker }

// GroupDefinitions returns the configs of groups in the order of their names. The slice must not be changed.
func GroupDefinitions() []*Definition { return theTable().group }

// GroupDefinition returns a group's config, nil if there is none of that name.
func GroupDefinition(name string) *Definition { return theTable().groupByName[name] }

// definitions returns all definitions of a scope.
func definitions(scope Scope) []*Definition {
	switch scope {
	case ScopeTopic:
		return TopicDefinitions()
	case ScopeGroup:
		return GroupDefinitions()
	}
	return BrokerDefinitions()
}

// definition returns the definition with this name in a scope, or nil.
func definition(scope Scope, name string) *Definition {
	switch scope {
	case ScopeTopic:
		return TopicDefinition(name)
	case ScopeGroup:
		return GroupDefinition(name)
	}
	return BrokerDefinition(name)
}

// TopicDefinition returns a topic's config, nil if there is none of that name.
func TopicDefinition(name string) *Definition { return theTable().topicByName[name] }

// BrokerDefinition returns a broker setting, or nil if there is none of that name. It also resolves listener.name.NAME.SETTING.
func BrokerDefinition(name string) *Definition {
	if d := theTable().brokerByName[name]; d != nil {
		return d
	}
	listener, base := ofListener(name)
	d := theTable().brokerByName[withoutMechanism(base)]
	if listener == "" || d == nil || !d.PerListener {
		return nil
	}

	one := *d
	one.Name = name
	one.Default = ""
	one.Null = true
	return &one
}

// ofListener splits listener.name.NAME.SETTING. Both results are empty if name lacks that prefix.
func ofListener(name string) (listener, setting string) {
	rest, ok := strings.CutPrefix(name, "listener.name.")
	if !ok {
		return "", ""
	}
	listener, setting, _ = strings.Cut(rest, ".")
	return listener, setting
}

// brokerDefinitions returns all broker settings plus the per-listener settings found in names, sorted by name.
func brokerDefinitions(names ...iter.Seq[string]) []*Definition {
	list := slices.Clone(BrokerDefinitions())
	seen := map[string]bool{}
	for _, some := range names {
		for name := range some {
			if listener, _ := ofListener(name); listener != "" && !seen[name] {
				if d := BrokerDefinition(name); d != nil {
					seen[name] = true
					list = append(list, d)
				}
			}
		}
	}
	slices.SortFunc(list, func(a, b *Definition) int { return strings.Compare(a.Name, b.Name) })
	return list
}

// Nearest returns the valid name most similar to name, or "" if none is similar.
func Nearest(scope Scope, name string) string {
	if len(name) > 256 {
		return ""
	}

	definitions := definitions(scope)
	name = strings.ToLower(name)
	if synonym := bySynonym(definitions, name); synonym != "" && scope != ScopeBroker {
		return synonym
	}

	best, bestDistance := "", max(2, len(name)/3)+1
	for _, d := range definitions {
		if distance := editDistance(name, d.Name, bestDistance); distance < bestDistance {
			best, bestDistance = d.Name, distance
		}
	}
	if best != "" {
		return best
	}

	// Edit distance misses a name whose first or last words were left out.
	for _, d := range definitions {
		if len(name) >= 5 && (strings.HasSuffix(d.Name, "."+name) || strings.HasPrefix(d.Name, name+".")) {
			return d.Name
		}
	}

	// It also misses a valid name with extra text after it. Going backward finds the longest match first.
	for _, d := range slices.Backward(definitions) {
		if strings.HasPrefix(name, d.Name) {
			return d.Name
		}
	}
	return ""
}

// bySynonym returns the config whose default a broker setting supplies, or "". The setting's name may lack its "log.".
func bySynonym(definitions []*Definition, name string) string {
	for _, d := range definitions {
		if slices.ContainsFunc(d.Synonyms, func(s Synonym) bool { return s.Name == name || s.Name == "log."+name }) {
			return d.Name
		}
	}
	return ""
}

// editDistance returns the Levenshtein distance between a and b. It may give up and return most if the distance is at least
// that.
func editDistance(a, b string, most int) int {
	if len(a)-len(b) >= most || len(b)-len(a) >= most {
		return most
	}

	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}

	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		least := row[0]
		for j := range len(b) {
			substitute := diagonal
			if a[i] != b[j] {
				substitute++
			}
			diagonal = row[j+1]
			row[j+1] = min(substitute, row[j+1]+1, row[j]+1)
			least = min(least, row[j+1])
		}
		if least >= most {
			return most
		}
	}
	return row[len(b)]
}
