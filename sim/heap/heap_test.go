package heap

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
)

type item struct {
	broken bool
	next   *item
}

func (i *item) CheckAtRest() error {
	if i.broken {
		return errors.New("broken")
	}
	return nil
}

type holder struct {
	pointer *item
	inline  item
	any     any
	atomic  atomic.Pointer[item]
	array   [2]*item
	slice   []*item
	byKey   map[*item]bool
	synced  sync.Map
	lazy    []*item
	reused  []*item
}

func TestCheckFindsWhatIsReachedInEachWay(t *testing.T) {
	const broken, spare = ": broken", ": it keeps an element beyond its length"
	rules := Rules{
		Enters: func(pkg string) bool { return pkg == "millrace/sim/heap" },
		Reused: []string{"heap.holder.reused"}, Lazy: []string{"heap.holder.lazy"},
	}
	for _, c := range []struct {
		want  string
		store func(h *holder, i *item)
	}{
		{"heap.holder.pointer > heap.item.next" + broken, func(h *holder, i *item) { h.pointer = &item{next: i} }},
		{"heap.holder.inline" + broken, func(h *holder, i *item) { h.inline = *i }},
		{"heap.holder.any" + broken, func(h *holder, i *item) { h.any = i }},
		{"heap.holder.atomic" + broken, func(h *holder, i *item) { h.atomic.Store(i) }},
		{"heap.holder.array" + broken, func(h *holder, i *item) { h.array[1] = i }},
		{"heap.holder.slice" + broken, func(h *holder, i *item) { h.slice = []*item{nil, i, i} }},
		{"heap.holder.byKey" + broken, func(h *holder, i *item) { h.byKey = map[*item]bool{i: true} }},
		{"heap.holder.synced" + broken, func(h *holder, i *item) { h.synced.Store(1, i) }},
		{"heap.holder.reused" + broken, func(h *holder, i *item) { h.reused = []*item{i}[:0] }},
		{"heap.holder.slice" + spare, func(h *holder, _ *item) { h.slice = []*item{{}}[:0] }},
		{"heap.holder.lazy" + spare, func(h *holder, i *item) { h.lazy = []*item{i}[:0] }},
		{"", func(h *holder, i *item) { h.lazy = []*item{i} }},
		{"", func(h *holder, _ *item) { h.pointer, h.any = &h.inline, h }},
	} {
		h := new(holder)
		c.store(h, &item{broken: true})
		if got := Check(h, rules); !slices.Equal(got, slices.DeleteFunc([]string{c.want}, func(s string) bool { return s == "" })) {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func TestCheckEntersOnlyTheGivenPackages(t *testing.T) {
	if got := Check(&holder{pointer: &item{broken: true}}, Rules{Enters: func(string) bool { return false }}); got != nil {
		t.Errorf("got %q", got)
	}
}
