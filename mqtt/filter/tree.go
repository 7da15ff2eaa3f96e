package filter

import (
	"slices"
	"strings"
)

// Tree finds the values whose filters match a name. The zero Tree is empty.
type Tree[T comparable] struct {
	exact map[string][]T
	root  node[T]
	edges map[edge[T]]*node[T] // All nodes share one map, because most have a single child.
	// places has the index of each value that is far down the list of its filter. Without it, removing a fleet that subscribes
	// to one filter would take quadratic time.
	places map[filtered[T]]int
}

// searchedMax is how many values of a filter are found by a linear search.
const searchedMax = 256

type filtered[T comparable] struct {
	filter string
	value  T
}

type edge[T comparable] struct {
	parent *node[T]
	level  string
}

type node[T comparable] struct {
	values     []T
	plus, hash *node[T]
	filters    int // The number of filters that end at this node or below it.
}

// Add adds a value under a filter.
func (t *Tree[T]) Add(filter string, value T) {
	if t.exact == nil {
		t.exact, t.edges, t.places = map[string][]T{}, map[edge[T]]*node[T]{}, map[filtered[T]]int{}
	}
	if !Wild(filter) {
		t.exact[filter] = t.with(t.exact[filter], filter, value)
		return
	}
	n := &t.root
	for level := range strings.SplitSeq(filter, "/") {
		child := t.child(n, level)
		if child == nil {
			child = new(node[T])
			t.setChild(n, level, child)
		}
		n = child
		n.filters++
	}
	n.values = t.with(n.values, filter, value)
}

// Remove undoes an Add.
func (t *Tree[T]) Remove(filter string, value T) {
	if !Wild(filter) {
		t.exact[filter] = t.without(t.exact[filter], filter, value)
		if len(t.exact[filter]) == 0 {
			delete(t.exact, filter)
		}
		return
	}
	n := &t.root
	for level := range strings.SplitSeq(filter, "/") {
		child := t.child(n, level)
		child.filters--
		if child.filters == 0 {
			t.setChild(n, level, nil)
		}
		n = child
	}
	n.values = t.without(n.values, filter, value)
}

func (t *Tree[T]) with(values []T, filter string, value T) []T {
	if len(values) >= searchedMax {
		t.places[filtered[T]{filter, value}] = len(values)
	}
	return append(values, value)
}

func (t *Tree[T]) without(values []T, filter string, value T) []T {
	last := len(values) - 1
	i, far := t.places[filtered[T]{filter, value}]
	if !far {
		i = slices.Index(values, value)
	}
	delete(t.places, filtered[T]{filter, value})
	delete(t.places, filtered[T]{filter, values[last]})
	if i >= searchedMax && i < last {
		t.places[filtered[T]{filter, values[last]}] = i
	}
	values[i] = values[last]
	return slices.Delete(values, last, last+1)
}

func (t *Tree[T]) child(n *node[T], level string) *node[T] {
	switch level {
	case "+":
		return n.plus
	case "#":
		return n.hash
	}
	return t.edges[edge[T]{n, level}]
}

func (t *Tree[T]) setChild(n *node[T], level string, child *node[T]) {
	switch {
	case level == "+":
		n.plus = child
	case level == "#":
		n.hash = child
	case child == nil:
		delete(t.edges, edge[T]{n, level})
	default:
		t.edges[edge[T]{n, level}] = child
	}
}

// AppendMatches appends the values of all filters that match name, the most specific first: at each level a literal
// comes before + and + before #.
func (t *Tree[T]) AppendMatches(dst []T, name []byte) []T {
	return t.walk(append(dst, t.exact[string(name)]...), &t.root, name, true, name[0] != '$')
}

func (t *Tree[T]) walk(dst []T, n *node[T], name []byte, more, wildcards bool) []T {
	if more {
		level, rest, more := cut(name)
		if child := t.edges[edge[T]{n, string(level)}]; child != nil {
			dst = t.walk(dst, child, rest, more, true)
		}
		if n.plus != nil && wildcards {
			dst = t.walk(dst, n.plus, rest, more, true)
		}
	} else {
		dst = append(dst, n.values...)
	}
	if n.hash != nil && wildcards {
		dst = append(dst, n.hash.values...)
	}
	return dst
}
