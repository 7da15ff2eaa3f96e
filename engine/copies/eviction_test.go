package copies

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

// evictionTable is the table of the manual. The first row that fits a case decides it, and an empty cell fits all.
const evictionTable = `
| Cluster state | Store | Disk | Last verification | Receipt | The records are |
|---|---|---|---|---|---|
| maybe an old copy | | | | | kept |
| | | | found a bad object | | kept |
| | in an outage | filling | | intact | evicted |
| | in an outage | filling | | gap, none | kept |
| | | | could not read | | kept |
| | | | | | evicted once verified |
`

// evictionColumns has, for each column of the table, the facts that each of its words stands for.
func evictionColumns() []map[string][]func(*Eviction) {
	type facts = []func(*Eviction)
	unchanged := func(*Eviction) {}
	receipt := func(gap bool) facts {
		return facts{func(e *Eviction) { e.Receipts = Receipts{{From: e.From, End: e.End, Gap: gap}} }}
	}
	return []map[string]facts{{
		"maybe an old copy": {unchanged},
		"current":           {func(e *Eviction) { e.Store.Owned = true }, func(e *Eviction) { e.Store.Vouched = true }},
	}, {
		"up":           {unchanged},
		"in an outage": {func(e *Eviction) { e.Store.Down = true }},
		"maybe emptied": {
			func(e *Eviction) { e.Store.MaybeEmptied = true },
			func(e *Eviction) { e.Store.MaybeEmptied, e.Store.Down = true, true },
		},
	}, {
		"has room": {unchanged},
		"filling":  {func(e *Eviction) { e.Filling = true }},
	}, {
		"passed":             {unchanged},
		"could not read":     {func(e *Eviction) { e.Failure = Unread }},
		"found a bad object": {func(e *Eviction) { e.Failure = BadObject }},
	}, {
		"none":   {unchanged},
		"intact": receipt(false),
		"gap":    receipt(true),
	}}
}

// outcome words what becomes of intact records.
func outcome(e Eviction) string {
	d := MayEvict(e)
	copied, _ := MayGo(Part{Range: Range{e.From, e.End, AnyEpoch}}, d.Stored)
	switch {
	case d.Proof == ByVerification:
		return "evicted once verified"
	case d.Proof == ByReceipts && d.End == e.End && copied:
		return "evicted"
	}
	return "kept"
}

func TestMayEvictFollowsItsTableInEveryCase(t *testing.T) {
	rows := strings.Split(strings.TrimSpace(evictionTable), "\n")[2:]
	columns := evictionColumns()
	unused := slices.Clone(rows)

	// try goes through all cases that begin with some words, given the rows that fit those.
	var try func(e Eviction, words, fitting []string)
	try = func(e Eviction, words, fitting []string) {
		cell := func(row string) string { return strings.TrimSpace(strings.Split(row, "|")[1+len(words)]) }
		if len(words) == len(columns) {
			if got := outcome(e); got != cell(fitting[0]) {
				t.Errorf("%q, %+v: the records are %s, against the row %s", words, e.Store, got, fitting[0])
			}
			unused = slices.DeleteFunc(unused, func(row string) bool { return row == fitting[0] })
			return
		}

		column := columns[len(words)]
		for _, word := range slices.Sorted(maps.Keys(column)) {
			misses := func(row string) bool {
				return cell(row) != "" && !slices.Contains(strings.Split(cell(row), ", "), word)
			}
			for _, set := range column[word] {
				next := e
				set(&next)
				try(next, append(words, word), slices.DeleteFunc(slices.Clone(fitting), misses))
			}
		}
	}
	try(Eviction{From: 10, End: 20}, nil, rows)
	if len(unused) > 0 {
		t.Errorf("no case reaches the rows %q", unused)
	}
}

func TestManualHasTheTableOfMayEvict(t *testing.T) {
	manual, err := os.ReadFile("../../docs/contributing/eviction.md")
	if err != nil || !strings.Contains(string(manual), "\n"+evictionTable+"\n") {
		t.Errorf("the manual lacks this table (%v):%s", err, evictionTable)
	}
}

func TestEvictionByReceiptsEndsAtTheFirstMissingOne(t *testing.T) {
	e := Eviction{Store: Store{Owned: true, Down: true}, Filling: true, Receipts: Receipts{{From: 5, End: 10}, {From: 11, End: 20}},
		LogStart: 5, From: 0, End: 20}
	if got := MayEvict(e).End; got != 10 {
		t.Errorf("it ends at %d, want 10", got)
	}
}
