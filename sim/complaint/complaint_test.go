package complaint

import (
	"go/scanner"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// literals returns the strings in the source of the program, and in the simulation's stand-in for its main function.
func literals(t *testing.T) (all []string) {
	const root = "../.."
	skipped := []string{".git", "bench", "docs", "sim", "tmp"}
	err := fs.WalkDir(os.DirFS(root), ".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains(skipped, path):
			return fs.SkipDir
		case !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go"):
			return nil
		case strings.HasPrefix(path, "test/") && path != "test/brokertest/simulated.go":
			return nil
		}
		source, err := os.ReadFile(filepath.Join(root, path))
		var s scanner.Scanner
		s.Init(token.NewFileSet().AddFile(path, -1, len(source)), source, nil, 0)
		for _, kind, text := s.Scan(); kind != token.EOF; _, kind, text = s.Scan() {
			if value, err := strconv.Unquote(text); kind == token.STRING && err == nil {
				all = append(all, value)
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func TestEveryMessageIsInTheSource(t *testing.T) {
	all := literals(t)
	for _, k := range kinds {
		if !slices.ContainsFunc(all, func(text string) bool { return strings.HasPrefix(text, k.message) }) {
			t.Errorf("no message begins with %q: adapt its row in table.go, or remove it", k.message)
		}
	}
}

func TestFaultsExplainOnlyTheirOwnComplaints(t *testing.T) {
	const (
		shard, other = "0123456789abcdef0123456789abcdef-0", "0123456789abcdef0123456789abcdef-1"
		damaged      = `ERROR msg="stored records are damaged" segment=/data/` + shard + `/1.msg`
		shrunk       = `INFO msg="ISR changed" topic=a partition=0 from="[1 2]" to=[1]`
		full         = `WARN msg="append failed" err="write: no space left on device"`
		belowHigh    = `WARN msg="replica truncates to match the leader" offset=1 high_watermark=2`
	)
	var h History
	judge := func(node int32, line string, now time.Duration, explained bool) {
		t.Helper()
		if err := h.Judge(node, line, now); (err == nil) != explained {
			t.Errorf("node %d at %v: %s: got %v", node, now, line, err)
		}
	}
	judge(1, `INFO msg="broker ready"`, 0, true)
	judge(1, `INFO msg="ISR changed" topic=a partition=0 from=[1] to="[1 2]"`, 0, true)
	h.Fault("cold pages", 1)
	judge(1, shrunk, 0, false)

	h.Fault("full disk", 2)
	h.Damage(2, "/data/"+other+"/1.msg")
	judge(1, shrunk, time.Hour, true)
	judge(2, full, 0, true)
	judge(2, `WARN msg="the space of deleted records cannot be freed yet" err="there is no room to copy the rest"`, 0, true)
	judge(1, full, 0, false)
	judge(2, damaged, 0, false)
	judge(2, belowHigh, 0, false)
	judge(2, `ERROR msg="something new"`, 0, false)
	judge(2, `WARN msg="replica is faulty and leaves the ISR if another can lead" err="log differs from the leader's"`, 0, false)

	h.Damage(2, "/data/"+shard+"/1.msg")
	h.Healed(time.Minute)
	judge(1, shrunk, time.Minute+Linger-1, true)
	judge(1, shrunk, time.Minute+Linger, false)
	judge(2, damaged, time.Hour, true)
	judge(1, damaged, time.Hour, false)

	const unavailable = `" err="the store is unavailable"`
	h.Fault("store is down", 1)
	h.Healed(time.Hour)
	judge(1, `WARN msg="upload failed`+unavailable, time.Hour+time.Minute, false)
	judge(1, `WARN msg="object store is failing`+unavailable, time.Hour+time.Minute, true)
	judge(1, `WARN msg="object store is failing`+unavailable, time.Hour+3*time.Minute, false)
}

func TestTornHeaderExplainsAKeptSegmentOfItsShardOnly(t *testing.T) {
	const topic, kept = "0123456789abcdef0123456789abcdef", `WARN msg="segments that were set aside are kept" shard=`
	var h History
	h.PowerCut(1)
	before := h.Judge(1, kept+topic+"-0", 0)
	torn := h.Judge(1, `ERROR msg="`+headerTorn+`" segment=/data/`+topic+"-0/3.msg", 0)
	after, other := h.Judge(1, kept+topic+"-0", 0), h.Judge(1, kept+topic+"-1", 0)
	if before == nil || torn != nil || after != nil || other == nil {
		t.Errorf("before: %v; the header: %v; after: %v; another shard: %v", before, torn, after, other)
	}
}

func TestOnlyATruncationExplainsASegmentShortOfItsCheckpoint(t *testing.T) {
	const topic, short = "0123456789abcdef0123456789abcdef", `WARN msg="segment does not reach its checkpoint" segment=/data/`
	var h History
	h.Fault("power cut", 1)
	h.PowerCut(1)
	h.Truncation(1, topic+"-0")
	if truncated, other := h.Judge(1, short+topic+"-0/3.msg", 0), h.Judge(1, short+topic+"-1/3.msg", 0); truncated != nil || other == nil {
		t.Errorf("the truncated shard: %v; another: %v", truncated, other)
	}
}

func TestTornWriteExplainsOnlyTheNextStart(t *testing.T) {
	const torn, offline = `WARN msg="journal is damaged or torn"`, `WARN msg="no eligible replica: the longest log leads"`
	var h History
	judge := func(node int32, line string, explained bool) {
		t.Helper()
		if err := h.Judge(node, line, time.Hour); (err == nil) != explained {
			t.Errorf("node %d: %s: got %v", node, line, err)
		}
	}
	h.PowerCut(1)
	h.Fault("full disk", 2)
	judge(1, torn, true)
	h.Healed(time.Minute)
	judge(1, torn, false)
	judge(2, offline, false)
	judge(2, torn, true)
	judge(2, `INFO msg="broker ready"`, true)
	judge(2, torn, false)
}

func TestRollbackExplainsDoubtedLogsForAnotherMinute(t *testing.T) {
	const doubted, blank = `WARN msg="replicas may have lost records"`, `WARN msg="the data directory has none of this broker's partitions"`
	var h History
	h.Fault("old snapshots of all nodes", 1)
	h.Healed(0)
	if err := h.Judge(2, doubted, time.Minute); err != nil {
		t.Error(err)
	}
	if h.Judge(1, blank, time.Minute) == nil {
		t.Error("it explains another complaint")
	}
	if h.Judge(2, doubted, Linger+time.Minute) == nil {
		t.Error("it explains the complaint for good")
	}
}
