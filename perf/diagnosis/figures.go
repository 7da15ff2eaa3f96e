package diagnosis

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"millrace/internal/escape"
)

type number interface{ int | int64 | float64 }

// ratio returns 0 if the divisor is unknown.
func ratio[A, B number](a A, b B) float64 {
	if b <= 0 {
		return 0
	}
	return float64(a) / float64(b)
}

// rate returns a count of the node's window per second.
func (n *Node) rate(count int64) float64 { return ratio(count, n.Seconds) }

// fraction returns a time as a part of the node's window.
func (n *Node) fraction(seconds float64) float64 { return min(ratio(seconds, n.Seconds), 1) }

func percent(fraction float64) string { return fmt.Sprintf("%.0f %%", 100*fraction) }

func milliseconds(seconds float64) string { return fmt.Sprintf("%.1f ms", 1e3*seconds) }

func byteRate(perSecond float64) string {
	if perSecond < 1e6 {
		return fmt.Sprintf("%.0f kB/s", perSecond/1e3)
	}
	return fmt.Sprintf("%.1f MB/s", perSecond/1e6)
}

func plural(count int, noun string) string {
	if count == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", count, noun)
}

// byRate returns some names, the one with the highest rate first.
func byRate(rates map[string]float64) []string {
	return slices.SortedFunc(maps.Keys(rates), func(x, y string) int { return cmp.Or(cmp.Compare(rates[y], rates[x]), cmp.Compare(x, y)) })
}

// listSome joins the first few phrases, and counts the rest.
func listSome(phrases []string) string {
	const namedMax = 5
	if more := len(phrases) - namedMax; more > 0 {
		return fmt.Sprintf("%s, %d more", strings.Join(phrases[:namedMax], ", "), more)
	}
	return strings.Join(phrases, ", ")
}

// sentence formats a text that begins with an ASCII character, and capitalizes it.
func sentence(format string, args ...any) string {
	text := fmt.Sprintf(format, args...)
	return strings.ToUpper(text[:1]) + text[1:]
}

// name returns a phrase for one or more nodes.
func (a *analysis) name(ids ...int32) string {
	var names []string
	for _, id := range ids {
		names = append(names, cmp.Or(a.names[id], fmt.Sprint(id)))
	}
	list := strings.Join(names, ", ")
	switch {
	case a.names != nil:
		return list
	case len(ids) == 1:
		return "node " + list
	}
	return "nodes " + list
}

// command returns a millrace command for a shell, or none if an argument is a name that was hidden or escaped.
func command(args ...string) []string {
	words := []string{"millrace"}
	for _, arg := range args {
		if arg == Others || escape.ParseID(arg) != arg || escape.Line(arg) != arg {
			return nil
		}
		if name, value, isSetting := strings.Cut(arg, "="); isSetting {
			words = append(words, escape.Word(name)+"="+escape.Word(value))
		} else {
			words = append(words, escape.Word(arg))
		}
	}
	return []string{strings.Join(words, " ")}
}
