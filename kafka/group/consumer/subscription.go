package consumer

import (
	"encoding/binary"
	"hash/fnv"
	"maps"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/engine/model"
)

// SortedNames copies the names, sorts them and drops duplicates.
func SortedNames(names []string) []string {
	list := make([]string, len(names))
	for i, name := range names {
		list[i] = strings.Clone(name)
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// keep returns a copy of now that does not alias the request's bytes. If old is equal, it returns old and does not allocate.
func keep(old, now string) string {
	if old == now {
		return old
	}
	return strings.Clone(now)
}

// topicsOf returns the existing topics that a member subscribes to.
func (g *Group) topicsOf(m *Member) map[model.TopicID]struct{} {
	ids := make(map[model.TopicID]struct{}, len(m.Topics))
	add := func(names []string, named bool) {
		for _, name := range names {
			if t, ok := g.opts.Topics.Topic(name); ok && (named || g.sees(m, name)) {
				ids[t.ID] = struct{}{}
			}
		}
	}
	add(m.Topics, true)
	if m.Regex != "" {
		add(g.state.regexes[m.Regex], false)
	}
	return ids
}

// hashTopics returns a hash that changes when a subscribed topic is created, deleted or given more partitions. It is 0 if no
// subscribed topic exists.
func (g *Group) hashTopics() uint64 {
	sum := uint64(0)
	for name := range g.state.names {
		if t, ok := g.opts.Topics.Topic(name); ok {
			sum += t.Hash() // A sum does not depend on the map's order.
		}
	}
	return sum
}

// Hash returns a value that changes when the topic gets more partitions or is recreated.
func (t Topic) Hash() uint64 {
	h := fnv.New64a()
	h.Write(binary.BigEndian.AppendUint32(append(t.ID[:], t.Name...), uint32(t.Partitions)))
	return h.Sum64()
}

// firstEpoch is a group's initial epoch. The first member of a new group gets the next one.
const firstEpoch = 1

// refreshEpoch bumps the group epoch if bump is set or the subscribed topics have changed.
func (g *Group) refreshEpoch(bump bool, now time.Time) {
	if !bump && now.Before(g.refreshAt) {
		return
	}
	hash := g.hashTopics()
	if bump || hash != g.state.metadataHash {
		g.emit(GroupEpoch{Epoch: max(g.state.epoch, firstEpoch) + 1, MetadataHash: hash})
	}
	g.refreshAt = now.Add(metadataRefresh)
}

// checkRegex returns an error if a member's regular expression is invalid or exceeds a limit.
func (g *Group) checkRegex(regex string) error {
	if regex == "" {
		return nil
	}
	if _, known := g.state.regexes[regex]; known {
		return nil
	}
	if len(regex) > regexBytesMax {
		return refuse(kerr.InvalidRegularExpression, "SubscribedTopicRegex has %d bytes, %d are allowed.", len(regex), regexBytesMax)
	}
	if len(g.state.regexes) >= regexesMax {
		return refuse(kerr.InvalidRegularExpression, "The group has %d different regular expressions, which is the limit.", regexesMax)
	}
	parsed, err := syntax.Parse(regex, syntax.Perl)
	if err != nil {
		return refuse(kerr.InvalidRegularExpression, "SubscribedTopicRegex `%s` is not a valid regular expression: %v.", regex, err)
	}
	if expandedSize(parsed) > regexSizeMax {
		return refuse(kerr.InvalidRegularExpression, "SubscribedTopicRegex `%s` is too large when its repetitions are expanded.", regex)
	}
	return nil
}

// expandedSize estimates the size of an expression with its repetitions expanded, which determines the cost of compiling
// and matching it.
func expandedSize(r *syntax.Regexp) int {
	n := 1 + len(r.Rune)/2
	for _, sub := range r.Sub {
		n += expandedSize(sub)
	}
	if r.Op == syntax.OpRepeat {
		n *= max(r.Min, r.Max, 1)
	}
	return min(n, 1<<30)
}

// Match returns, for each expression, the sorted names that it matches in full. It calls over between names, and once that
// returns true it leaves out the expressions that it has not finished. An expression that does not compile, which can only be a
// stored one, matches nothing. Match may be slow, and may be called from any goroutine.
func Match(regexes []string, names func(func(name string) bool), over func() bool) map[string][]string {
	found := make(map[string][]string, len(regexes))
	for _, regex := range regexes {
		list := []string{}
		done := true
		if e, err := regexp.Compile(`\A(?:` + regex + `)\z`); err == nil {
			names(func(name string) bool {
				done = !over()
				if done && e.MatchString(name) {
					list = append(list, name)
				}
				return done
			})
		}
		if done {
			slices.Sort(list)
			found[regex] = list
		}
	}
	return found
}

// updateRegexes resolves new regular expressions and drops unused ones if a member changed its expression. It resolves all of
// them again after topics have changed, at most once per RegexIntervalMin, and otherwise once per RegexInterval. It reports
// whether the topics of any expression changed.
func (g *Group) updateRegexes(memberChanged bool, now time.Time) (changed bool) {
	age := now.Sub(g.regexAt)
	all := g.topicsMoved && age >= g.opts.Config.RegexIntervalMin || age >= g.opts.Config.RegexInterval || age < 0
	all = all && (memberChanged || len(g.state.regexes) > 0)
	if !memberChanged && !all {
		return false
	}
	used := g.usedRegexes()
	g.dropRegexes(used)
	var todo []string
	for regex := range used {
		if _, known := g.state.regexes[regex]; all || !known {
			todo = append(todo, regex)
		}
	}
	if all {
		g.regexAt, g.topicsMoved = now, false
	}
	if len(todo) == 0 {
		return false
	}
	slices.Sort(todo)
	found := g.opts.Resolve(todo)
	for _, regex := range todo {
		topics, resolved := found[regex]
		old, known := g.state.regexes[regex]
		if !known && !resolved {
			topics = []string{}
		} else if known && (!resolved || slices.Equal(old, topics)) {
			continue
		}
		g.emit(PutRegex{Regex: regex, Topics: topics})
		changed = true
	}
	return changed
}

// Resolved delivers the topics of regular expressions that Options.Resolve left out. The members see the result in their next
// heartbeats.
func (g *Group) Resolved(now time.Time, found map[string][]string) Outcome {
	changed := false
	for _, regex := range slices.Sorted(maps.Keys(found)) {
		if old, known := g.state.regexes[regex]; known && !slices.Equal(old, found[regex]) {
			g.emit(PutRegex{Regex: regex, Topics: found[regex]})
			changed = true
		}
	}
	if changed {
		g.refreshEpoch(true, now)
	}
	return g.finish()
}

func (g *Group) dropRegexes(used map[string]bool) {
	for _, regex := range slices.Sorted(maps.Keys(g.state.regexes)) {
		if !used[regex] {
			g.emit(DeleteRegex{Regex: regex})
		}
	}
}

func (g *Group) usedRegexes() map[string]bool {
	used := map[string]bool{}
	for _, m := range g.state.members {
		if m.Regex != "" {
			used[m.Regex] = true
		}
	}
	return used
}
