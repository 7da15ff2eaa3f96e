package mirror

import (
	"cmp"
	"fmt"
	"regexp"
	"regexp/syntax"
	"strings"
	"unicode"

	"millrace/meta/cluster"
	"millrace/node"
)

const (
	// reservedPrefix is the prefix of the internal topics of brokers and tools. A wildcard does not select those.
	reservedPrefix = "__"
	// spelled is substituted in a name for an underscore that only a literal may match. Topic names are ASCII, so it never
	// occurs in one.
	spelled = '\u2017'
)

// filter selects topics by the mirror's expressions, which have to match whole names.
type filter struct {
	topics, exclude *regexp.Regexp
	literal         *regexp.Regexp // topics, rewritten to match names that contain spelled
}

func newFilter(settings cluster.MirrorSource) (f filter, err error) {
	f.topics, err = compileWhole(cmp.Or(settings.Topics, ".*"))
	if err != nil {
		return f, fmt.Errorf("--topics: %w", err)
	}
	f.exclude, err = compileWhole(settings.Exclude)
	if err != nil {
		return f, fmt.Errorf("--exclude: %w", err)
	}
	tree, err := syntax.Parse(f.topics.String(), syntax.Perl)
	if err == nil {
		matchSpelledByLiterals(tree)
		f.literal, err = regexp.Compile(tree.String())
	}
	if err != nil {
		return f, fmt.Errorf("--topics: %w", err)
	}
	return f, nil
}

func compileWhole(expression string) (*regexp.Regexp, error) {
	if _, err := regexp.Compile(expression); err != nil { // the added parentheses could make an invalid one valid
		return nil, err
	}
	return regexp.Compile("^(?:" + expression + ")$")
}

// matchSpelledByLiterals changes an expression so that its literal underscores also match spelled, and its wildcards do not.
func matchSpelledByLiterals(re *syntax.Regexp) {
	for _, sub := range re.Sub {
		matchSpelledByLiterals(sub)
	}
	switch re.Op {
	case syntax.OpAnyChar, syntax.OpAnyCharNotNL:
		*re = syntax.Regexp{Op: syntax.OpCharClass, Rune: []rune{0, unicode.MaxASCII}}
	case syntax.OpCharClass:
		var ranges []rune
		for i := 0; i < len(re.Rune) && re.Rune[i] <= unicode.MaxASCII; i += 2 {
			ranges = append(ranges, re.Rune[i], min(re.Rune[i+1], unicode.MaxASCII))
		}
		re.Rune = ranges
	case syntax.OpLiteral:
		var parts []*syntax.Regexp
		for _, r := range re.Rune {
			part := &syntax.Regexp{Op: syntax.OpLiteral, Flags: re.Flags, Rune: []rune{r}}
			if r == '_' {
				part = &syntax.Regexp{Op: syntax.OpCharClass, Rune: []rune{'_', '_', spelled, spelled}}
			}
			parts = append(parts, part)
		}
		*re = syntax.Regexp{Op: syntax.OpConcat, Sub: parts}
	}
}

// selects reports whether a topic is to be copied. If it is left out although the expressions match it, why gives the reason.
func (f filter) selects(name string) (selected bool, why string) {
	if !f.topics.MatchString(name) || f.exclude.MatchString(name) {
		return false, ""
	}
	rest, reserved := strings.CutPrefix(name, reservedPrefix)
	named := reserved && f.literal.MatchString(string([]rune{spelled, spelled})+rest)
	switch {
	case isBrokerState(name) && named:
		return false, "it is left out although --topics names it: it holds the state of the source's brokers, which is never copied"
	case isBrokerState(name):
		return false, ""
	case reserved && !named:
		return false, fmt.Sprintf("it is left out because its name begins with __; to copy it, spell that out, as in --topics '.*|%s'",
			name)
	}
	return true, ""
}

// isBrokerState reports whether Apache Kafka or millrace keeps its own state in a topic of this name.
func isBrokerState(name string) bool {
	switch name {
	case node.OffsetsTopic, node.ShareStateTopic, node.ReservedTopic, "__transaction_state", "__remote_log_metadata":
		return true
	}
	return false
}
