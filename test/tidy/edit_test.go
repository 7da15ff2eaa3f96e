package tidy

import (
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"strings"
	"testing"
)

// editors lists what changes a shard's segments or its log start, in the index store or in memory, and the only functions of engine that
// may use it. Everything else calls Shard.apply. engine/shard_edit.go has the reasons for the exceptions.
var editors = map[string][]string{
	// The two halves of apply.
	"recordEdit":        {"Store.applyAll", "Shard.commitCut", "shardRecovery.record"},
	"publishEditLocked": {"Store.applyAll", "Shard.truncateTo"},

	// A checkpoint describes the segments that rolls have added. A placement records a log start of 0.
	"SetSegment":    {"Shard.recordEdit", "capturedCheckpoint.write"},
	"DeleteSegment": {"Shard.recordEdit"},
	"SetLogStart":   {"Shard.recordEdit", "Shard.recordPlacement"},

	// These delete all of a shard's segments from the index store.
	"ResetShard":        {"Shard.resetFiles"},
	"ondisk.KeySegment": {"shardRecovery.distrust"},

	// These give a shard its whole log, when it is made, recovered or reset.
	"list.reset":              {"newShard", "shardRecovery.initShard", "Shard.clearLog"},
	"logStart.Store":          {"Shard.publishEditLocked", "newEmptyShard", "shardRecovery.findLogStart", "Shard.clearLog"},
	"logStart.Add":            nil,
	"logStart.Swap":           nil,
	"logStart.CompareAndSwap": nil,

	// Rolls and shipped chunks change only the last segment.
	"list.enlist": {
		"Shard.publishParts", "Shard.rollIdle", "Shard.truncateTo", "Shard.storeChunks", "Shard.publishChunks", "shardRecovery.clearTraces",
	},
	"list.replace": {"Shard.publishEditLocked", "Shard.publishChunks"},
	"list.add":     {"StateReplay.Segment"},
	"list.Store":   {"segmentSet.reset"},
}

// editorUse is a mention of a key of editors.
type editorUse struct {
	editor, function string
	at               token.Pos
}

// editorUses finds the uses in a file, also those that only take a method's value.
func editorUses(file *ast.File) (uses []editorUse) {
	for _, declaration := range file.Decls {
		function := declaredFunction(declaration)
		ast.Inspect(declaration, func(n ast.Node) bool {
			selector, ok := n.(*ast.SelectorExpr)
			if !ok {
				return true
			}
			for editor := range editors {
				if strings.HasSuffix("."+dotted(selector), "."+editor) {
					uses = append(uses, editorUse{editor, function, n.Pos()})
				}
			}
			return true
		})
	}
	return uses
}

// declaredFunction returns the name of a function, after that of its receiver's type. It is "" for any other declaration.
func declaredFunction(declaration ast.Decl) string {
	function, ok := declaration.(*ast.FuncDecl)
	if !ok {
		return ""
	}
	if function.Recv == nil {
		return function.Name.Name
	}

	receiver := function.Recv.List[0].Type
	if pointer, ok := receiver.(*ast.StarExpr); ok {
		receiver = pointer.X
	}
	return dotted(receiver) + "." + function.Name.Name
}

func (u editorUse) allowed() bool { return slices.Contains(editors[u.editor], u.function) }

// TestTidyLogEditors keeps Shard.apply the only way to commit a change of a log's segments or start.
func TestTidyLogEditors(t *testing.T) {
	set, all := sources(t)
	used := map[[2]string]bool{}
	for _, s := range all {
		// The packages that define the keys and the batches, and the one that only reads them, know no shard.
		ofFormat := anyInside([]string{"engine/indexstore", "engine/ondisk", "engine/inspect"}, s.dir)
		if s.test || ofFormat || !anyInside([]string{"engine"}, s.dir) {
			continue
		}
		for _, use := range editorUses(s.file) {
			used[[2]string{use.editor, use.function}] = true
			if !use.allowed() {
				t.Errorf("%s: %s may not use %s: call Shard.apply", set.Position(use.at), use.function, use.editor)
			}
		}
	}

	for editor, functions := range editors {
		for _, function := range functions {
			if !used[[2]string{editor, function}] {
				t.Errorf("%s no longer uses %s: remove it from the list", function, editor)
			}
		}
	}
}

func TestTidyLogEditorsRefusesNewOnes(t *testing.T) {
	f := func(function string, wantRefused ...string) {
		t.Helper()
		file, err := parser.ParseFile(token.NewFileSet(), "a.go", "package engine\n"+function, 0)
		if err != nil {
			t.Fatal(err)
		}
		var refused []string
		for _, use := range editorUses(file) {
			if !use.allowed() {
				refused = append(refused, use.editor)
			}
		}
		if !slices.Equal(refused, wantRefused) {
			t.Errorf("%s: refused %q, want %q", function, refused, wantRefused)
		}
	}

	f("func (sh *Shard) merge() { b.DeleteSegment(id); b.SetSegment(sh.id, m) }", "DeleteSegment", "SetSegment")
	f("func (sh *Shard) merge() { index.NewBatch().SetLogStart(sh.id, 1) }", "SetLogStart")
	f("func (s *segment) leave() { s.shard.list.replace(old, nil); s.shard.logStart.Store(1) }", "list.replace", "logStart.Store")
	f("func (sh *Shard) merge() { publish := sh.publishEditLocked; publish(e) }", "publishEditLocked")
	f("func (c *compressor) recordEdit() { b.DeleteSegment(id) }", "DeleteSegment")
	f("func (sh *Shard) recordEdit() { b.DeleteSegment(id) }")
	f("func (sh *Shard) merge() { sh.apply(edit{gone: sh.list.Load().segments, logStart: sh.logStart.Load()}) }")
}
