package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSizesIgnorePaddingAndAdviceHeedsCompressionType(t *testing.T) {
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
	s.want(0, fmt.Sprintf(" %d bytes on disk", info.Size()), "", "topic describe a"+at)

	for compression, advised := range map[string]bool{"producer": true, "uncompressed": false} {
		s.want(0, "", "", "config set topic a compression.type="+compression+at)
		if _, out, _ := run(t, "", "doctor", "--data-dir", s.dir); strings.Contains(out, "keep.compressed") != advised {
			t.Errorf("with compression.type=%s:\n%s", compression, out)
		}
	}
}

func TestStatusSaysWhatKeepingCompressionSaves(t *testing.T) {
	t.Parallel()
	s := &secured{T: t, dir: t.TempDir()}
	at := " --timeout 1m --broker " + serve(t, s.dir).address
	s.want(0, "", strings.Repeat("x", 20_000), "produce small --compression gzip"+at)
	s.want(0, "", strings.Repeat(strings.Repeat("x", 20_000)+"\n", 1000), "produce logs --compression gzip"+at)
	s.want(0, `\n\nTopic logs is stored decompressed.* instead of (19|20)[.0-9]* M.*: millrace config set topic logs millrace.keep.compressed=auto\n$`,
		"", "cluster status"+at)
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
