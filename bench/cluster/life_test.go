package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"millrace/bench/sample"
	"millrace/bench/wire"
)

func TestLifeFlags(t *testing.T) {
	o, err := parseLife([]string{"-peak-time", "1s", "a.log", "-quick", "-other", "old"})
	if got := fmt.Sprint(o.paths, o.systems, o.peakTime, o.age); err != nil || got != "[a.log] [millrace kafka other] 1s 2s" {
		t.Errorf("%s, %v", got, err)
	}

	f := func(want string, args ...string) {
		t.Helper()
		if _, err := parseLife(args); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v, want %q", args, err, want)
		}
	}
	f("make bench-life RECORDS=")
	f("not one of compacted", "-rows", "disk", "a.log")
	f("not one of lz4", "-shapes", "gzip", "a.log")
	f("needs -other", "-systems", "other", "a.log")
	f("at least 100ms", "-age", "-1s", "a.log")
	f("between 3 and", "-partitions", "1", "a.log")
}

func TestARunTakesWhatIsSelectedAndNotSaved(t *testing.T) {
	f := func(want string, args ...string) {
		t.Helper()
		o, err := parseLife(append(args, "-shapes", "zstd", "files"))
		if err != nil {
			t.Fatal(err)
		}
		o.corpora = []*sample.Corpus{{Name: "a"}, {Name: "b"}}
		l := &life{lifeOptions: o, results: &lifeResults{}}
		l.results.put(&measurement{subject: subject{"peak", kafka, largeBatches().Name, "a"}})

		var got []string
		for _, turn := range l.turns() {
			got = append(got, turn.row.name+" "+turn.subject().Corpus+" "+turn.system)
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("%v takes %q, want %q", args, got, want)
		}
	}
	f("peak a millrace, peak b kafka, peak b millrace", "-rows", "peak")
	f("peak a kafka, peak b kafka", "-rows", "peak", "-systems", "kafka", "-again")
	f("steady a millrace, steady a kafka, steady b kafka, steady b millrace", "-rows", "steady", "-other", "old")
	f("stored a other, stored b other", "-other", "old", "-systems", "other")
}

func TestSavedResultsGiveTheRatios(t *testing.T) {
	r := &lifeResults{}
	if err := r.continueWith([]string{"a host"}); err != nil {
		t.Fatal(err)
	}
	put := func(row, system, corpus string, value, compilers float64) {
		m := &measurement{subject: subject{row, system, "lz4", corpus}, Build: "1.0", Compilers: compilers}
		m.add(row+" figure", value)
		r.put(m)
	}
	put("stored", millrace, "a", 99, 0)
	put("stored", millrace, "a", 1, 0)
	put("stored", millrace, "b", 40, 0)
	put("stored", kafka, "a", 10, 0)
	put("stored", kafka, "b", 100, 0)
	put("stored", other, "b", 50, 0)
	put("volume", millrace, "a", 3, 0)
	put("volume", kafka, "a", 2, 0.2)

	path := filepath.Join(t.TempDir(), "new", "life.json")
	if err := r.save(path); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if err := runLife(t.Context(), []string{"-print", "-results", path}, &out, &out); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"stored figure; lz4: b 40 100 50",
		"a host millrace: 1.0 (volume, stored)",
		"kafka, volume: its JIT compilers still took 20 %",
		"MILLRACE / OTHER, GEOMETRIC MEAN (RANGE) OF THE CORPORA lz4 stored figure 0.8, 1 of 2",
		"MILLRACE / KAFKA, GEOMETRIC MEAN (RANGE) OF THE CORPORA lz4 volume figure 1.5 stored figure 0.2 (0.1-0.4)",
	} {
		if !strings.Contains(strings.Join(strings.Fields(out.String()), " "), want) {
			t.Errorf("%q is missing:\n%s", want, &out)
		}
	}

	const want = "7 {volume figure lz4 a millrace 3} map[volume:20]"
	if run := r.saved(); fmt.Sprint(len(run.Life), run.Life[0], run.Compilers) != want {
		t.Errorf("bench/pages gets %+v, want %s", run, want)
	}

	if err := r.continueWith([]string{"another host"}); err == nil {
		t.Error("a run continues one of another method")
	}
	if err := os.WriteFile(path, []byte(`{"values": {}}`), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := loadResults(path); err == nil {
		t.Error("a file of something else would be overwritten")
	}
}

func TestLatencyEndsWithTheFetchThatBringsABatch(t *testing.T) {
	at := func(millis int64) time.Time { return time.UnixMilli(millis) }
	p := newPassages(2)
	for round := range int64(3) {
		p.send(0, 20*(round+1), at(100*round))
		p.send(1, 7*(round+1), at(100*round))
	}
	fetch := func(millis, first, second int64) {
		p.receive([]wire.Position{{Partition: 0, Offset: first}, {Partition: 1, Offset: second}}, at(millis))
	}
	fetch(0, 0, 0)
	fetch(90, 20, 7)
	fetch(103, 40, 7)
	fetch(150, 40, 7)
	fetch(205, 60, 21)

	if got, want := fmt.Sprint(p.latencies(at(100))), "[3ms 5ms 5ms 105ms]"; got != want {
		t.Errorf("the latencies are %s, want %s", got, want)
	}
}
