package main

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/token"
	"math/rand/v2"
	"regexp"
	"strings"

	"millrace/sim/overlay"
)

// dataPath lists the files that append, fsync, replicate and fetch.
var dataPath = []string{
	"engine/write.go", "engine/write_follower.go", "engine/write_submit.go", "engine/write_bundle.go", "engine/write_stages.go",
	"engine/write_round.go", "engine/write_writer.go", "engine/write_dispatch.go", "engine/write_publish.go", "engine/segment_roll.go",
	"engine/shard_watermark.go", "engine/store_goroutines.go", "engine/shard_watchers.go", "engine/producers/state.go",
	"engine/producers/sequence.go", "engine/state_producers.go",
	"engine/sync_groupcommit.go", "engine/sync.go", "engine/sync_flushtimer.go", "engine/checkpoint.go",
	"engine/sync_journal*.go", "engine/journal/writer.go", "engine/journal/stream.go",
	"engine/read.go", "engine/read_stored.go", "engine/shard_truncate.go", "engine/shard_edit.go",
	"node/replica/leader.go", "node/replica/highwatermark.go", "node/replica/divergence.go",
	"node/replica/follower.go", "node/replica/isr.go",
	"node/replication/sender.go", "node/replication/feed.go", "node/replication/fetcher.go", "node/replication/following.go",
	"node/replication/truncation.go", "node/replication/leading.go",
	"kafka/00_produce.go", "kafka/produceacks.go", "kafka/01_fetch.go", "kafka/fetch*.go",
}

// mutant is a bug of one line. All that are drawn are built into one program, and each is switched on like a rule is switched off.
type mutant struct {
	name     string // its file and line
	from, to string // the code, for the report
	path     string
	splice   overlay.Splice
}

func (m mutant) String() string {
	return fmt.Sprintf("%s: `%s` becomes `%s`", m.name, m.from, cmp.Or(m.to, "nothing"))
}

// notMutated matches code that only reports or asserts, and the probes.
var notMutated = regexp.MustCompile(`(?i)metrics|logger|\.log\.(info|warn|error|debug)|invariant|panic\(|assert|simprobe|probeKeepalive|\n`)

// probeBody matches the body of an if statement that only counts a path.
var probeBody = regexp.MustCompile(`^{ simprobe\.Path\("[^"]*"\) }$`)

// swapped maps an operator to the one that a slip makes of it.
var swapped = map[token.Token]token.Token{
	token.LSS: token.LEQ, token.LEQ: token.LSS, token.GTR: token.GEQ, token.GEQ: token.GTR, token.EQL: token.NEQ, token.NEQ: token.EQL,
	token.LAND: token.LOR, token.LOR: token.LAND,
}

// insertMutants draws lines of the data path, and one mutation of each.
func insertMutants(o overlay.Overlay, root string, count int, draw uint64) (drawn []mutant, err error) {
	sources, err := parseSources(o, root, dataPath)
	var lines [][]mutant
	for _, s := range sources {
		lines = append(lines, s.mutants()...)
	}
	random, splices := rand.New(rand.NewPCG(draw, 0)), map[string][]overlay.Splice{}
	for _, i := range random.Perm(len(lines))[:min(count, len(lines))] {
		m := lines[i][random.IntN(len(lines[i]))]
		drawn, splices[m.path] = append(drawn, m), append(splices[m.path], m.splice)
	}
	for _, s := range sources {
		if own := splices[s.path]; own != nil {
			o[s.path] = overlay.Spliced(s.text, append(own, s.importing("simmutant", "millrace/sim/probe")))
		}
	}
	return drawn, err
}

// selectMutants lists the drawn mutants, and returns those that match. The search for one that changes nothing takes longest.
func selectMutants(drawn []mutant, only *regexp.Regexp) (selected []mutant, err error) {
	for i, m := range drawn {
		fmt.Printf("%2d. %v\n", i+1, m)
		if only.MatchString(m.name) {
			selected = append(selected, m)
		}
	}
	if selected == nil {
		return nil, fmt.Errorf("-only %q matches none of the drawn mutants", only)
	}
	return selected, nil
}

// mutants returns the possible mutations of each line that has any.
func (s source) mutants() (lines [][]mutant) {
	taken := map[int]bool{}
	mutate := func(n ast.Node, format string, variants []string) {
		from, to := s.position(n.Pos()), s.position(n.End())
		code, name := s.text[from.Offset:to.Offset], fmt.Sprint(s.name, ":", from.Line)
		if variants == nil || taken[from.Line] || notMutated.MatchString(code) {
			return
		}
		var line []mutant
		for _, v := range variants {
			text := fmt.Sprintf(format, code, v, fmt.Sprintf("simmutant.Rule(%q)", name))
			line = append(line, mutant{name, code, v, s.path, overlay.Splice{From: from.Offset, To: to.Offset, Text: text}})
		}
		lines, taken[from.Line] = append(lines, line), true
	}
	const (
		condition = "func() bool { if %[3]s { return %[1]s }; return %[2]s }()"
		statement = "if %[3]s { %[1]s } else { %[2]s }"
	)
	for _, list := range s.statementLists() {
		for _, n := range list {
			switch n := n.(type) {
			case *ast.IfStmt:
				if !probeBody.MatchString(s.between(n.Body.Pos(), n.End())) {
					mutate(n.Cond, condition, append(s.slips(n.Cond), "false"))
				}
			case *ast.ExprStmt, *ast.IncDecStmt:
				mutate(n, statement, append(s.slips(n), ""))
			case *ast.AssignStmt:
				if n.Tok != token.DEFINE {
					mutate(n, statement, append(s.slips(n), ""))
				}
			case *ast.ReturnStmt:
				mutate(n, statement, s.slips(n))
			}
		}
	}
	return lines
}

// slips returns a node's code with one operator, bound or truth value changed, in each possible way.
func (s source) slips(code ast.Node) (variants []string) {
	replace := func(at token.Pos, old, with string) {
		variants = append(variants, s.between(code.Pos(), at)+with+s.between(at+token.Pos(len(old)), code.End()))
	}
	words := map[string]string{"true": "false", "false": "true", "min": "max", "max": "min"}
	ast.Inspect(code, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.BinaryExpr:
			if op, ok := swapped[n.Op]; ok {
				replace(n.OpPos, n.Op.String(), op.String())
			} else if one, ok := n.Y.(*ast.BasicLit); ok && one.Value == "1" && (n.Op == token.ADD || n.Op == token.SUB) {
				replace(one.Pos(), "1", "0")
			}
		case *ast.Ident:
			if with, ok := words[n.Name]; ok && !strings.HasSuffix(s.between(code.Pos(), n.Pos()), ".") {
				replace(n.Pos(), n.Name, with)
			}
		}
		return true
	})
	return variants
}
