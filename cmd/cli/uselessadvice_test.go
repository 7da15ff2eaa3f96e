package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSizesIgnorePadding(t *testing.T) {
	t.Parallel()
	s := &secured{T: t, dir: t.TempDir()}
	at := " --timeout 1m --broker " + serve(t, s.dir).address
	s.want(0, "", strings.Repeat("x", 20_000), "produce a --compression gzip"+at)
	segments, _ := filepath.Glob(s.dir + "/*/*.msg")
	info, err := os.Stat(segments[0])
	if err != nil {
		t.Fatal(err)
	}
	os.Truncate(segments[0], 64<<10)
	s.want(0, fmt.Sprintf(`"disk_bytes": %d,`, info.Size()), "", "topic describe a --json"+at)
}

func TestPolicyViolationBlamesNoMirrorWithoutOne(t *testing.T) {
	t.Parallel()
	s := &secured{T: t, dir: t.TempDir()}
	at := " --timeout 1m --broker " + serve(t, s.dir).address
	s.want(1, "POLICY_VIOLATION \\(.*partitions", "", "topic create a -p 100001"+at)
	s.want(0, "", "", "topic create a"+at)
	s.want(1, "POLICY_VIOLATION \\(.*partitions", "", "topic alter a --partitions 2000000"+at)
	if strings.Contains(s.printed, "mirror") {
		t.Error(s.printed)
	}
}
