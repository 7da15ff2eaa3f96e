package filter

import (
	"cmp"
	"strings"

	"github.com/RaduBerinde/btreemap"
)

// Index finds the names that match a filter, and holds a value for each name. It is an inverted index: a search
// intersects the sorted posting lists of the filter's terms, so its cost follows the shortest of them.
type Index[T any] struct {
	postings *btreemap.BTreeMap[posting[T], struct{}]
	names    int

	// Scratch space.
	probe entry[T]
	terms []uint32
	name  []byte
}

type entry[T any] struct {
	name  string
	value T
}

type posting[T any] struct {
	term uint32
	*entry[T]
}

// everyName is the term whose posting list contains all names.
const everyName = 0

// NewIndex returns an empty Index.
func NewIndex[T any]() *Index[T] {
	const degree = 32
	return &Index[T]{postings: btreemap.New[posting[T], struct{}](degree, func(a, b posting[T]) int {
		if a.term != b.term {
			return cmp.Compare(a.term, b.term)
		}
		return strings.Compare(a.name, b.name)
	})}
}

// Len returns the number of names.
func (x *Index[T]) Len() int { return x.names }

// Get returns the value of a name, or nil.
func (x *Index[T]) Get(name string) *T {
	x.probe.name = name
	if p, _, ok := x.postings.Get(posting[T]{everyName, &x.probe}); ok {
		return &p.value
	}
	return nil
}

// Add adds a name that is not in the index yet, and returns its value.
func (x *Index[T]) Add(name string) *T {
	e := &entry[T]{name: name}
	for _, term := range x.termsOf(name) {
		x.postings.ReplaceOrInsert(posting[T]{term, e}, struct{}{})
	}
	x.names++
	return &e.value
}

// Remove undoes an Add.
func (x *Index[T]) Remove(name string) {
	x.probe.name = name
	for _, term := range x.termsOf(name) {
		x.postings.Delete(posting[T]{term, &x.probe})
	}
	x.names--
}

func (x *Index[T]) termsOf(name string) []uint32 {
	x.terms = append(AppendTerms(x.terms[:0], name), everyName)
	return x.terms
}

// seek returns the first entry of a posting list whose name does not sort before the given one, or nil.
func (x *Index[T]) seek(term uint32, name string) (found *entry[T]) {
	x.probe.name = name
	x.postings.AscendFunc(btreemap.GE(posting[T]{term, &x.probe}), btreemap.Max[posting[T]](), func(p posting[T], _ struct{}) bool {
		if p.term == term {
			found = p.entry
		}
		return false
	})
	return found
}

// Next returns the first name after the given one and its value, which is nil at the end.
func (x *Index[T]) Next(after string) (string, *T) {
	if e := x.seek(everyName, successor(after)); e != nil {
		return e.name, &e.value
	}
	return "", nil
}

func successor(name string) string { return name + "\x00" }

// Search visits the names that match a filter in sorted order, starting at from. It stops when visit returns false or
// after seeksMax seeks, and returns the name at which to continue, or "" at the end. visit must not change the Index.
func (x *Index[T]) Search(filter, from string, seeksMax int, visit func(name string, value *T) bool) (rest string) {
	if !Wild(filter) {
		if value := x.Get(filter); value != nil && filter >= from {
			visit(filter, value)
		}
		return ""
	}
	prefix, terms := Prefix(filter), AppendTerms(make([]uint32, 0, termLevels), filter)
	if len(terms) == 0 {
		terms = append(terms, everyName)
	}
	candidate, agreed, more := max(prefix, from), 0, true
	for seeks := 0; ; seeks++ {
		e := x.seek(terms[seeks%len(terms)], candidate)
		switch {
		case e == nil || !strings.HasPrefix(e.name, prefix):
			return ""
		case len(e.name) > len(prefix) && prefix != "" && e.name[len(prefix)] > '/':
			return "" // The remaining names only share a part of the level: a/# need not visit ab.
		case e.name != candidate:
			candidate, agreed = e.name, 0
		}
		if agreed == 0 && seeks > 0 && (!more || seeks >= seeksMax) {
			return candidate
		}
		agreed++
		if agreed == len(terms) {
			x.name = append(x.name[:0], e.name...)
			if Match(filter, x.name) {
				more = visit(e.name, &e.value)
			}
			candidate, agreed = successor(e.name), 0
		}
	}
}
