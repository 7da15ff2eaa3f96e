package settings

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"millrace/meta/config"
)

func loadText(t *testing.T, text string, set ...string) (*config.Broker, error) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "broker.properties")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return Load(Flags{ConfigFile: file, Set: set}, nil)
}

func TestCommentsAndQuotesAreTakenLiterallyWithAWarning(t *testing.T) {
	b, err := loadText(t, "\ufeffbroker.rack=eu-west-1a # zone\r\n\r\nlog.dirs=\"/data/a\"\r\n")
	if err != nil {
		t.Fatal(err)
	}
	if b.Rack != "eu-west-1a # zone" || !strings.HasSuffix(b.DataDir, `"/data/a"`) {
		t.Errorf("the values have changed: rack %q, directory %q", b.Rack, b.DataDir)
	}
	for _, want := range []string{"line 1): the # and what follows are part of the value", "line 3): the quotes are part of the value"} {
		if got := fmt.Sprint(b.Notices); !strings.Contains(got, want) {
			t.Errorf("the notices lack %q: %s", want, got)
		}
	}

	b, err = loadText(t, "broker.rack=rack#1\n  # a comment\nssl.key.password=\"a # b\"\n")
	if err != nil || len(b.Notices) > 0 {
		t.Errorf("values without a doubt: %v, %v", b, err)
	}
	if _, err := loadText(t, "num.partitions=3 # three"); !strings.Contains(fmt.Sprint(err), "put a comment on a line of its own") {
		t.Errorf("a number with a comment: %v", err)
	}
}

func TestSettingsTakeUnits(t *testing.T) {
	b, err := loadText(t, "log.retention.hours = 3 Days\r\n", "log.segment.bytes=16MiB")
	if err != nil {
		t.Fatal(err)
	}
	if b.Topic.RetentionAge != 72*time.Hour || b.Topic.SegmentBytes != 16<<20 || len(b.Notices) > 0 {
		t.Errorf("retention %v, segments of %d, notices %v", b.Topic.RetentionAge, b.Topic.SegmentBytes, b.Notices)
	}
	if _, err := loadText(t, "log.retention.ms=3m"); !strings.Contains(fmt.Sprint(err), "minutes or months") {
		t.Errorf("3m: %v", err)
	}
}
