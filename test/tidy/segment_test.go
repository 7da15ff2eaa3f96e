package tidy

import (
	"go/ast"
	"regexp"
	"slices"
	"testing"
)

// otherFiles lists the files below engine that open, create or measure a file themselves, and says which. None of those is read as a
// segment.
var otherFiles = map[string]string{
	"engine/evidence/keeper.go":     "the evidence and its markers",
	"engine/indexstore/readonly.go": "the index store",
	"engine/indexstore/store.go":    "the index store",
	"engine/journal/barrier.go":     "an empty journal file",
	"engine/journal/contents.go":    "journal files",
	"engine/scrubplan/file.go":      "the scrubber's progress",
	"engine/scrub_tables.go":        "tables of Pebble",
	"engine/segment_reaper.go":      "the space of any file that is removed",
	"engine/setaside/set.go":        "moved.json, and the space of any file that is set aside",
	"engine/shard_file.go":          "shard.json",
	"engine/store_backgroundio.go":  "tables of Pebble",
	"engine/store_delay.go":         "the lock, to time the disk",
	"engine/store_receipts.go":      "receipts",
	"engine/removal/queue.go":       "the space of any file that is removed",
	"engine/writable/check.go":      "probes",
	"engine/sync_failed.go":         "the mark of a failed fsync",
	"engine/journal/stream.go":      "journal files and their markers",
}

// opener matches the functions that open or create a file, whatever their receiver. sizer matches a file system's Size.
var (
	opener = regexp.MustCompile(`\.(Open|OpenReadOnly|OpenFile|Create|CreateOrRemove|ReadFile|ReadDir)$`)
	sizer  = regexp.MustCompile(`(^|\.)(fs|FS|fsys)\.Size$`)
)

// notOpeners have the names of openers, but get no path of a file.
var notOpeners = []string{"indexstore.Open", "evidence.Open", "w.Create", "p.output.Create"}

// TestTidySegmentOpeners keeps ondisk.SegmentFile the only way to a segment's bytes. Outside engine, the program may not even form the
// name of a segment.
func TestTidySegmentOpeners(t *testing.T) {
	set, all := sources(t)
	used := map[string]bool{}
	for _, s := range all {
		if s.test || s.dir == "engine/ondisk" || anyInside([]string{"bench", "sim", "test"}, s.dir) {
			continue
		}

		inEngine := anyInside([]string{"engine"}, s.dir)
		ast.Inspect(s.file, func(n ast.Node) bool {
			switch {
			case !inEngine && namesSegment(n):
				t.Errorf("%s: only engine finds the files of segments", set.Position(n.Pos()))
			case inEngine && opensFile(n):
				used[s.name] = true
				if otherFiles[s.name] == "" || hasSegmentPath(n.(*ast.CallExpr)) {
					t.Errorf("%s: use ondisk.SegmentFile for a segment, and list any other file in otherFiles", set.Position(n.Pos()))
				}
			}
			return true
		})
	}
	for name := range otherFiles {
		if !used[name] {
			t.Errorf("%s no longer opens a file: remove it from the list", name)
		}
	}
}

func opensFile(n ast.Node) bool {
	call, ok := n.(*ast.CallExpr)
	if !ok {
		return false
	}
	function := dotted(call.Fun)
	if ofFormat := function == ".Open" || function == "ondisk.Compressed.Open"; ofFormat {
		return false
	}
	return (opener.MatchString(function) || sizer.MatchString(function)) && !slices.Contains(notOpeners, function)
}

// hasSegmentPath reports whether an argument is a segment's path, as package engine usually spells it.
func hasSegmentPath(call *ast.CallExpr) bool {
	return slices.ContainsFunc(call.Args, func(arg ast.Expr) bool { return segmentPath.MatchString(dotted(arg)) })
}

var segmentPath = regexp.MustCompile(`(^s|segment)\.[pP]ath$`)

func namesSegment(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.BasicLit:
		return n.Value == `".msg"` || n.Value == `"*.msg"`
	case *ast.SelectorExpr:
		return slices.Contains([]string{"SegmentName", "SegmentFileName", "ParseSegmentName", "SegmentSuffix"}, n.Sel.Name)
	}
	return false
}
