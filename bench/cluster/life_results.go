package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"

	"millrace/bench"
	"millrace/bench/compare"
	"millrace/bench/internal/figures"
)

// lifeResults is the file of -results.
type lifeResults struct {
	Method       []string       `json:"method"`
	Measurements []*measurement `json:"measurements"`
}

// subject identifies a measurement.
type subject struct {
	Row    string `json:"row"`
	System string `json:"system"`
	Shape  string `json:"shape"`
	Corpus string `json:"corpus"`
}

// String leaves out the system.
func (s subject) String() string { return s.Row + " of " + s.Corpus + " in " + s.Shape }

type measurement struct {
	subject
	Build     string       `json:"build"`
	Figures   []namedValue `json:"figures"`
	Notes     []string     `json:"notes,omitempty"`
	Compilers float64      `json:"compilers,omitempty"` // The share of Kafka's CPU time that its JIT compilers took in a timed row.
	Seconds   float64      `json:"seconds"`
}

type namedValue struct {
	Name  string  `json:"name"`
	Value float64 `json:"value"`
}

func (m *measurement) add(name string, value float64) {
	m.Figures = append(m.Figures, namedValue{name, value})
}
func (m *measurement) note(text string) { m.Notes = append(m.Notes, text) }

// loadResults returns no measurements if the file is missing.
func loadResults(path string) (*lifeResults, error) {
	r := &lifeResults{}
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(text, r); err != nil || r.Method == nil || slices.Contains(r.Measurements, nil) {
		return nil, fmt.Errorf("%s is no file of bench-life: name another with -results", path)
	}
	return r, nil
}

// save replaces the file at once, so that a kill leaves a whole one.
func (r *lifeResults) save(path string) error {
	text, err := json.MarshalIndent(r, "", " ")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(path+".new", text, 0o644); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

// continueWith fails if the saved measurements were taken in another way.
func (r *lifeResults) continueWith(method []string) error {
	if len(r.Measurements) > 0 && !slices.Equal(r.Method, method) {
		return fmt.Errorf("the saved measurements are of\n  %s\nand this run is of\n  %s\nname another file with -results, or remove that one",
			strings.Join(r.Method, "\n  "), strings.Join(method, "\n  "))
	}
	r.Method = method
	return nil
}

// find returns the index of a measurement, or -1.
func (r *lifeResults) find(s subject) int {
	return slices.IndexFunc(r.Measurements, func(m *measurement) bool { return m.subject == s })
}

func (r *lifeResults) put(m *measurement) {
	if i := r.find(m.subject); i >= 0 {
		r.Measurements[i] = m
	} else {
		r.Measurements = append(r.Measurements, m)
	}
}

func (r *lifeResults) ofRow(row string) *lifeResults {
	return &lifeResults{Measurements: slices.DeleteFunc(slices.Clone(r.Measurements), func(m *measurement) bool { return m.Row != row })}
}

// inOrder returns the measurements in the order of a record's life.
func (r *lifeResults) inOrder() []*measurement {
	rows := []string{"peak", "volume", "steady", "compacted", "stored", "racks", "quota", "link", "fast", "slow"}
	all := slices.Clone(r.Measurements)
	slices.SortStableFunc(all, func(a, b *measurement) int { return slices.Index(rows, a.Row) - slices.Index(rows, b.Row) })
	return all
}

// table returns the values, as figures "NAME; SHAPE: CORPUS".
func (r *lifeResults) table() *table {
	t := &table{progress: io.Discard}
	for _, system := range []string{millrace, kafka, other} {
		if slices.ContainsFunc(r.Measurements, func(m *measurement) bool { return m.System == system }) {
			t.systems = append(t.systems, system)
		}
	}
	for _, m := range r.inOrder() {
		for _, f := range m.Figures {
			t.add(f.Name+"; "+m.Shape+": "+m.Corpus, m.System, f.Value)
		}
	}
	t.groupFigures()
	return t
}

// saved returns the measurements as bench/pages reads them.
func (r *lifeResults) saved() *figures.Run {
	run := &figures.Run{Notes: r.notes()}
	for _, m := range r.inOrder() {
		for _, f := range m.Figures {
			run.Life = append(run.Life, figures.Sample{Figure: f.Name, Shape: m.Shape, Corpus: m.Corpus, System: m.System, Value: f.Value})
			run.Direct(f.Name, directionOf(f.Name))
		}
	}
	for row, percents := range r.notWarm() {
		median, _ := compare.Spread(percents)
		run.NotWarm(row, median)
	}
	return run
}

// print prints every value, the method, and then the ratios.
func (r *lifeResults) print(out io.Writer) error {
	if len(r.Measurements) == 0 {
		return errors.New("there are no measurements")
	}
	fmt.Fprintln(out)
	err := r.table().print(out)
	fmt.Fprintf(out, "\n%s\n", strings.Join(slices.Concat(r.Method, r.builds(), r.doubts()), "\n"))
	return errors.Join(err, r.printRatios(out))
}

// builds returns a line for each build of each system, with the rows that it was measured in.
func (r *lifeResults) builds() (lines []string) {
	rows := map[string][]string{}
	for _, m := range r.inOrder() {
		build := m.System + ": " + m.Build
		lines = appendNew(lines, build)
		rows[build] = appendNew(rows[build], m.Row)
	}
	for i, build := range lines {
		lines[i] += " (" + strings.Join(rows[build], ", ") + ")"
	}
	return lines
}

// doubts returns the notes of the measurements, and names the rows in which Kafka was not warm.
func (r *lifeResults) doubts() []string {
	lines := r.notes()
	percents := r.notWarm()
	for _, row := range slices.Sorted(maps.Keys(percents)) {
		lines = append(lines, fmt.Sprintf("kafka, %s: its JIT compilers still took %s %% of its CPU time", row, spread(percents[row])))
	}
	return lines
}

func (r *lifeResults) notes() (lines []string) {
	for _, m := range r.inOrder() {
		for _, note := range m.Notes {
			lines = append(lines, fmt.Sprintf("%s, %s: %s", m.System, m.subject, note))
		}
	}
	return lines
}

// notWarm returns the rows in which Kafka's JIT compilers were mostly busy, with their percentage of its CPU time in each measurement.
func (r *lifeResults) notWarm() map[string][]float64 {
	percents := map[string][]float64{}
	for _, m := range r.Measurements {
		if m.Compilers > 0 {
			percents[m.Row] = append(percents[m.Row], 100*m.Compilers)
		}
	}
	maps.DeleteFunc(percents, func(_ string, each []float64) bool {
		median, _ := compare.Spread(each)
		return median < 100*bench.CompilersQuiet
	})
	return percents
}

// printRatios prints a table for each pair of systems, with a line for each figure and a column for each shape.
func (r *lifeResults) printRatios(out io.Writer) error {
	t := r.table()
	var names, shapes []string
	for _, subject := range t.subjects() {
		name, shape, _ := strings.Cut(subject, "; ")
		names = appendNew(names, name)
		shapes = appendNew(shapes, shape)
	}

	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for _, p := range []pair{{other, kafka}, {millrace, other}, {millrace, kafka}} {
		var lines []string
		for _, name := range names {
			var cells []string
			for _, shape := range shapes {
				cells = append(cells, t.meanAndRange(name+"; "+shape, p))
			}
			if slices.ContainsFunc(cells, func(cell string) bool { return cell != "-" }) {
				lines = append(lines, name+"\t"+strings.Join(cells, "\t"))
			}
		}
		if lines != nil {
			fmt.Fprintf(w, "\n%s, GEOMETRIC MEAN (RANGE) OF THE CORPORA\t%s\n%s\n",
				strings.ToUpper(p.ours+" / "+p.theirs), strings.Join(shapes, "\t"), strings.Join(lines, "\n"))
		}
	}
	return w.Flush()
}

// meanAndRange sums up the ratios of a subject's figures. It says if one of the two systems lacks some that any system has.
func (t *table) meanAndRange(subject string, p pair) string {
	var ratios []float64
	corpora := 0
	for _, figure := range t.figures {
		if subjectOf(figure) == subject {
			ratios = append(ratios, t.ratios(figure, p)...)
			corpora++
		}
	}
	if ratios == nil {
		return "-"
	}

	text := compare.Number(geometricMean(ratios))
	if len(ratios) > 1 {
		_, between := compare.Spread(ratios)
		text += " (" + between + ")"
	}
	if len(ratios) < corpora {
		text += fmt.Sprintf(", %d of %d", len(ratios), corpora)
	}
	return text
}

func appendNew(list []string, s string) []string {
	if slices.Contains(list, s) {
		return list
	}
	return append(list, s)
}
