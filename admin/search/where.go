package search

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"math/big"
	"regexp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"
)

// comparison compares the fields at a path with a constant.
type comparison struct {
	path     []step
	operator string
	constant gjson.Result
}

// step leads from an object to a member, or from an array to one element or to each.
type step struct {
	kind  stepKind
	name  string
	index int
}

type stepKind int

const (
	toMember stepKind = iota
	toElement
	toEach
)

// Holds reports whether a value satisfies the comparisons. Without any, every value does. Otherwise readable says whether the value is
// JSON, and no other value satisfies them.
func (q *Query) Holds(value []byte) (holds, readable bool) {
	if len(q.where) == 0 {
		return true, true
	}

	root, ok := parseJSON(value)
	if !ok {
		return false, false
	}
	fails := func(c comparison) bool { return !q.holdsAt(&c, root, c.path) }
	return slices.ContainsFunc(q.where, func(all []comparison) bool { return !slices.ContainsFunc(all, fails) }), true
}

func parseJSON(b []byte) (_ gjson.Result, ok bool) {
	if b = trimJSON(b); isJSON(b) {
		return gjson.ParseBytes(b), true
	}
	if b = toStrictJSON(b); isJSON(b) {
		return gjson.ParseBytes(b), true
	}
	return gjson.Result{}, false
}

// isJSON uses gjson's faster validator only where the nesting cannot be deep, because that recurses without a limit.
func isJSON(b []byte) bool {
	const depthMax = 1000
	if bytes.Count(b, []byte("{"))+bytes.Count(b, []byte("[")) <= depthMax {
		return gjson.ValidBytes(b)
	}
	return json.Valid(b)
}

// infinity is a number of JSON that is beyond float64.
const infinity = "1e999"

// toStrictJSON replaces the NaN and Infinity that Python writes, and the raw control characters of a logger that fills a template.
func toStrictJSON(b []byte) []byte {
	strict, inString := make([]byte, 0, len(b)), false
	for len(b) > 0 {
		size := 1
		switch {
		case inString && b[0] == '\\':
			size = min(2, len(b))
			strict = append(strict, b[:size]...)
		case inString && b[0] < ' ':
			strict = fmt.Appendf(strict, `\u%04x`, b[0])
		case !inString && bytes.HasPrefix(b, []byte("NaN")):
			strict, size = append(strict, `"NaN"`...), len("NaN")
		case !inString && bytes.HasPrefix(b, []byte("Infinity")):
			strict, size = append(strict, infinity...), len("Infinity")
		default:
			inString = inString != (b[0] == '"')
			strict = append(strict, b[0])
		}
		b = b[size:]
	}
	return strict
}

// holdsAt follows the rest of a path. As in jq, a field that is missing is null, and of two members with one name the last counts.
func (q *Query) holdsAt(c *comparison, at gjson.Result, rest []step) bool {
	if len(rest) == 0 {
		return q.compare(c, at)
	}

	if at.Type == gjson.String { // It may hold JSON that was serialized twice.
		at, _ = parseJSON([]byte(at.Str))
	}

	var next gjson.Result
	switch s := rest[0]; {
	case s.kind == toEach:
		if at.IsArray() || at.IsObject() {
			for element := range at.Values() {
				if q.holdsAt(c, element, rest[1:]) {
					return true
				}
			}
		}
		return false
	case s.kind == toMember && at.IsObject():
		mayRepeat := strings.Contains(at.Raw, `\`) || strings.Count(at.Raw, s.name) > 1
		for name, member := range at.All() {
			if name.Str != s.name {
				continue
			}
			next = member
			if !mayRepeat {
				break
			}
		}
	case s.kind == toElement && at.IsArray():
		for index, element := range at.All() {
			if int(index.Num) == s.index {
				next = element
				break
			}
		}
	}
	return q.holdsAt(c, next, rest[1:])
}

// compare applies the operator. Values of different types are unequal and, unlike in jq, have no order: .total < 5 must not find the
// records without a total.
func (q *Query) compare(c *comparison, field gjson.Result) bool {
	field, constant := unquoteNumbers(field, c.constant)
	if field.Type != constant.Type {
		return c.operator == "!="
	}

	order := 0
	switch field.Type {
	case gjson.Number:
		order = compareNumbers(field, constant)
	case gjson.String:
		order = strings.Compare(q.foldString(field.Str), q.foldString(constant.Str))
	}
	switch {
	case order < 0:
		return c.operator == "!=" || c.operator[0] == '<'
	case order > 0:
		return c.operator == "!=" || c.operator[0] == '>'
	}
	return c.operator == "==" || c.operator == "<=" || c.operator == ">="
}

var (
	numberForm  = regexp.MustCompile(`^-?(Infinity|(0|[1-9]\d*)(\.\d+)?([eE][-+]?\d+)?)$`)
	integerForm = regexp.MustCompile(`^(0|-?[1-9]\d*)$`)
)

// unquoteNumbers turns strings into the numbers that they spell, since Protobuf quotes 64-bit integers and many libraries quote decimals.
// Two strings are converted only if both are integers: the versions "1.1" and "1.10" differ.
func unquoteNumbers(a, b gjson.Result) (_, _ gjson.Result) {
	switch {
	case a.Type == gjson.String && b.Type == gjson.Number && numberForm.MatchString(a.Str):
		return gjson.Parse(strings.Replace(a.Str, "Infinity", infinity, 1)), b
	case a.Type == gjson.Number && b.Type == gjson.String && numberForm.MatchString(b.Str):
		return a, gjson.Parse(strings.Replace(b.Str, "Infinity", infinity, 1))
	case integerForm.MatchString(b.Str) && integerForm.MatchString(a.Str):
		return gjson.Parse(a.Str), gjson.Parse(b.Str)
	}
	return a, b
}

func (q *Query) foldString(s string) string {
	if !q.ignoreCase {
		return s
	}
	return string(q.fold([]byte(s)))
}

// compareNumbers tells apart ids and amounts that have more digits than a float64.
func compareNumbers(a, b gjson.Result) int {
	const charactersMax, bits = 70, 256 // Longer numbers are compared as float64.
	order := cmp.Compare(a.Num, b.Num)
	if order != 0 || a.Raw == b.Raw || max(len(a.Raw), len(b.Raw)) > charactersMax {
		return order
	}

	x, _, errA := big.ParseFloat(a.Raw, 10, bits, big.ToNearestEven)
	y, _, errB := big.ParseFloat(b.Raw, 10, bits, big.ToNearestEven)
	if errA != nil || errB != nil {
		return order
	}
	return x.Cmp(y)
}
