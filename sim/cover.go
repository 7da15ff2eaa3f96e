package main

import (
	"bufio"
	"fmt"
	"go/ast"
	"go/token"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"millrace/sim/overlay"
)

// layers are the folders whose coverage is measured.
var layers = []string{"engine", "kafka", "meta", "mirror", "mqtt", "netio", "node", "packed"}

// block is a run of statements without a branch.
type block struct {
	from, to   token.Position
	statements int
}

// coverage holds the blocks of each file, by its path from the root. Go's own -cover does not read an overlay.
type coverage map[string][]block

// insertCounters makes each block of the layers note that it has run.
func insertCounters(o overlay.Overlay, root string) (coverage, error) {
	var patterns []string
	for _, layer := range layers {
		patterns = append(patterns, layer+"/*.go", layer+"/*/*.go", layer+"/*/*/*.go")
	}
	sources, err := parseSources(o, root, patterns)
	sources = slices.DeleteFunc(sources, func(s source) bool { return strings.Contains(s.name, "/invariants") }) // No release has them.
	c := coverage{}
	for i, s := range sources {
		hits := fmt.Sprint("simhits", i)
		var inserts []overlay.Splice
		for _, list := range s.statementLists() {
			for _, run := range splitAtBranches(list) {
				from, to := s.position(run[0].Pos()), s.position(endOfBlock(run[len(run)-1]))
				inserts = append(inserts, overlay.Splice{From: from.Offset, To: from.Offset,
					Text: fmt.Sprintf("%s[%d] = true; ", hits, len(c[s.name]))})
				c[s.name] = append(c[s.name], block{from, to, len(run)})
			}
		}
		if inserts != nil {
			o[s.path] = overlay.Spliced(s.text, append(inserts, s.importing("simcover", "millrace/sim/cover"))) +
				fmt.Sprintf("\nvar %[1]s [%[2]d]bool\n\nfunc init() { simcover.Register(%[3]q, %[1]s[:]) }\n", hits, len(inserts), s.name)
		}
	}
	return c, err
}

func splitAtBranches(list []ast.Stmt) (runs [][]ast.Stmt) {
	from := 0
	for i, s := range list {
		if i == len(list)-1 || endOfBlock(s) != s.End() {
			runs, from = append(runs, list[from:i+1]), i+1
		}
	}
	return runs
}

// endOfBlock returns where the first body inside a statement begins, or else the statement's end.
func endOfBlock(s ast.Stmt) token.Pos {
	end := s.End()
	ast.Inspect(s, func(n ast.Node) bool {
		if body, ok := n.(*ast.BlockStmt); ok {
			end = min(end, body.Lbrace)
		}
		return end == s.End()
	})
	return end
}

// report prints the share of each layer's statements that the runs have reached, and writes a profile for `go tool cover`.
// Packages that the broker does not link are left out.
func (c coverage) report(all []outcome, profile string) (percent map[string]float64, err error) {
	reached := map[string][]byte{}
	for _, o := range all {
		for name, bits := range o.Covered {
			if reached[name] == nil {
				reached[name] = make([]byte, len(bits))
			}
			for i, b := range bits {
				reached[name][i] |= b
			}
		}
	}
	f, err := os.Create(profile)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	w := bufio.NewWriter(f)
	fmt.Fprintln(w, "mode: set")
	total, hit := map[string]int{}, map[string]int{}
	for _, name := range slices.Sorted(maps.Keys(reached)) {
		layer, _, _ := strings.Cut(name, "/")
		for i, b := range c[name] {
			ran := int(reached[name][i/8] >> (i % 8) & 1)
			total[layer], hit[layer] = total[layer]+b.statements, hit[layer]+ran*b.statements
			fmt.Fprintf(w, "millrace/%s:%d.1,%d.1 %d %d\n", name, b.from.Line, b.to.Line+1, b.statements, ran)
		}
	}
	percent = map[string]float64{}
	fmt.Print("statements reached:")
	for _, layer := range slices.Sorted(maps.Keys(total)) {
		percent[layer] = 100 * float64(hit[layer]) / float64(total[layer])
		fmt.Printf(" %s %.1f %%,", layer, percent[layer])
	}
	fmt.Printf(" see `go tool cover -func %s`\n\n", filepath.Join(buildDir, filepath.Base(profile)))
	return percent, w.Flush()
}
