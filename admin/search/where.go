package search

import (
	"cmp"
	"encoding/json"
	"math/big"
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

// Holds reports whether a value satisfies the comparisons. Without any, every value does; otherwise only JSON can.
func (q *Query) Holds(value []byte) bool {
	if len(q.where) == 0 {
		return true
	}

	value = jsonStart(value)
	root := gjson.ParseBytes(value)
	fails := func(c comparison) bool { return !q.holdsAt(&c, root, c.path) }
	holds := slices.ContainsFunc(q.where, func(all []comparison) bool { return !slices.ContainsFunc(all, fails) })
	return holds && json.Valid(value) // Most records do not match, and are not validated. gjson's validator recurses without a limit.
}

// holdsAt follows the rest of a path. As in jq, a field that is missing is null, and of two members with one name the last counts.
func (q *Query) holdsAt(c *comparison, at gjson.Result, rest []step) bool {
	if len(rest) == 0 {
		return q.compare(c, at)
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
		for name, member := range at.All() {
			if name.Str == s.name {
				next = member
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
	if field.Type != c.constant.Type {
		return c.operator == "!="
	}

	order := 0
	switch field.Type {
	case gjson.Number:
		order = compareNumbers(field, c.constant)
	case gjson.String:
		order = strings.Compare(q.foldString(field.Str), q.foldString(c.constant.Str))
	}
	switch {
	case order < 0:
		return c.operator == "!=" || c.operator[0] == '<'
	case order > 0:
		return c.operator == "!=" || c.operator[0] == '>'
	}
	return c.operator == "==" || c.operator == "<=" || c.operator == ">="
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
