// Package heap walks the objects that a broker can reach, and reports those that are in the wrong state for a broker at rest.
// It takes no locks, so nothing else may run meanwhile. It does not see what only a closure, a channel or a stack refers to.
package heap

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
)

// Checker is a struct that knows what holds for it while no request is in progress.
type Checker interface{ CheckAtRest() error }

// Rules says where a walk goes, and what it tolerates.
type Rules struct {
	// Enters reports whether the structs of a package are walked.
	Enters func(pkg string) bool
	// Reused lists the slices, as type.field, that keep elements beyond their length on purpose.
	Reused []string
	// Lazy lists the fields that may refer to what is gone until their next use. They are not walked.
	Lazy []string
}

// Check returns a line for each Checker that fails, and for each slice whose spare capacity keeps something from being collected.
func Check(root any, rules Rules) []string {
	w := walk{Rules: rules, seen: map[uintptr][]reflect.Type{}, lazy: map[field]bool{}, queue: []place{{value: reflect.ValueOf(root).Elem()}}}
	for i := 0; i < len(w.queue); i++ { // Going breadth first finds the shortest path.
		w.visit(w.queue[i].value, i, w.queue[i].field)
	}
	return w.found
}

type walk struct {
	Rules
	seen  map[uintptr][]reflect.Type
	lazy  map[field]bool
	queue []place
	found []string
}

// place is a value behind a pointer, and how the walk came there.
type place struct {
	value  reflect.Value
	parent int // in walk.queue
	field  field
}

type field struct {
	of    reflect.Type
	index int
}

func (f field) String() string {
	name, _, _ := strings.Cut(f.of.String(), "[")
	return name + "." + f.of.Field(f.index).Name
}

func (w *walk) report(at int, f field, problem any) {
	path := []string{f.String()}
	for ; at > 0; at = w.queue[at].parent {
		path = append(path, w.queue[at].field.String())
	}
	slices.Reverse(path)
	w.found = append(w.found, fmt.Sprintf("%s: %v", strings.Join(slices.Compact(path), " > "), problem))
}

func (w *walk) first(v reflect.Value) bool {
	types := w.seen[v.Pointer()]
	if v.IsNil() || slices.Contains(types, v.Type()) {
		return false
	}
	w.seen[v.Pointer()] = append(types, v.Type())
	return true
}

// visit walks a value that is stored in, or is behind, a field of the place at.
func (w *walk) visit(v reflect.Value, at int, f field) {
	switch v.Kind() {
	case reflect.Pointer:
		if w.first(v) {
			w.queue = append(w.queue, place{v.Elem(), at, f})
		}
	case reflect.Interface:
		w.visit(v.Elem(), at, f)
	case reflect.Struct:
		w.visitStruct(v, at, f)
	case reflect.Map:
		for all := v.MapRange(); all.Next(); {
			w.visit(all.Key(), at, f)
			w.visit(all.Value(), at, f)
		}
	case reflect.Slice:
		if v.Cap() > 0 && refers(v.Type().Elem()) && w.first(v) {
			w.visitSlice(v, at, f)
		}
	case reflect.Array:
		for i := 0; i < v.Len() && refers(v.Type().Elem()); i++ {
			w.visit(v.Index(i), at, f)
		}
	}
}

func (w *walk) visitSlice(v reflect.Value, at int, f field) {
	w.checkSpare(v, at, f)
	whole := v.Slice(0, v.Cap())
	for i := range whole.Len() {
		w.visit(whole.Index(i), at, f)
	}
}

func (w *walk) checkSpare(v reflect.Value, at int, f field) {
	spare := v.Slice(v.Len(), v.Cap())
	for i := range spare.Len() {
		if !spare.Index(i).IsZero() {
			if !slices.Contains(w.Reused, f.String()) {
				w.report(at, f, "it keeps an element beyond its length")
			}
			return
		}
	}
}

func (w *walk) visitStruct(v reflect.Value, at int, f field) {
	t := v.Type()
	if !v.CanAddr() {
		if w.enters(t) {
			w.visitFields(v, at)
		}
		return
	}
	switch s := reflect.NewAt(t, v.Addr().UnsafePointer()).Interface().(type) {
	case *sync.Map:
		for key, value := range s.Range {
			w.visit(reflect.ValueOf(key), at, f)
			w.visit(reflect.ValueOf(value), at, f)
		}
	case *sync.Pool:
		for _, value := range contents(s) {
			w.visit(reflect.ValueOf(value), at, f)
		}
	case Checker:
		if err := s.CheckAtRest(); err != nil {
			w.report(at, f, err)
			return // What it refers to would only repeat the finding.
		}
	}
	if t.PkgPath() == "sync/atomic" && strings.HasPrefix(t.Name(), "Pointer[") { // Its first field is an empty array of the pointer's type.
		w.visit(reflect.NewAt(t.Field(0).Type.Elem().Elem(), v.FieldByName("v").UnsafePointer()), at, f)
	} else if w.enters(t) {
		w.visitFields(v, at)
	}
}

func (w *walk) enters(t reflect.Type) bool { return t.PkgPath() == "" || w.Enters(t.PkgPath()) }

func (w *walk) visitFields(v reflect.Value, at int) {
	for i := range v.NumField() {
		if f := (field{v.Type(), i}); !w.isLazy(f) {
			w.visit(v.Field(i), at, f)
		} else if v.Field(i).Kind() == reflect.Slice {
			w.checkSpare(v.Field(i), at, f)
		}
	}
}

func (w *walk) isLazy(f field) bool {
	lazy, known := w.lazy[f]
	if !known {
		lazy = slices.Contains(w.Lazy, f.String())
		w.lazy[f] = lazy
	}
	return lazy
}

// contents takes all values out of a pool, and puts them back.
func contents(p *sync.Pool) (all []any) {
	makeNew := p.New
	p.New = nil
	for value := p.Get(); value != nil; value = p.Get() {
		all = append(all, value)
	}
	for _, value := range slices.Backward(all) {
		p.Put(value)
	}
	p.New = makeNew
	return all
}

// refers reports whether a value of a type can keep another from being collected. Strings are too small to matter.
func refers(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Interface, reflect.Map, reflect.Slice, reflect.Func:
		return true
	case reflect.Array:
		return refers(t.Elem())
	case reflect.Struct:
		for i := range t.NumField() {
			if refers(t.Field(i).Type) {
				return true
			}
		}
	}
	return false
}
