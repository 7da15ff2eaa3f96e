package datadir

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"millrace/meta/config"
)

func TestKafkaDirectoryIsRefusedUntouched(t *testing.T) {
	for _, file := range []string{"meta.properties", "replication-offset-checkpoint", "orders-0/partition.metadata"} {
		fresh, kafka := t.TempDir(), t.TempDir()
		if err := os.MkdirAll(filepath.Join(kafka, filepath.Dir(file)), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(kafka, file), nil, 0o644); err != nil {
			t.Fatal(err)
		}
		err := new(Set).Find(t.Context(), &config.Broker{DataDirs: []string{fresh, kafka}}, slog.New(slog.DiscardHandler))
		for _, want := range []string{kafka, file, "docs/migration.md"} {
			if !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%v does not name %s", err, want)
			}
		}
		for dir, want := range map[string]int{fresh: 0, kafka: 1} {
			if entries, _ := os.ReadDir(dir); len(entries) != want {
				t.Errorf("%s now holds %v", dir, entries)
			}
		}
		if err := os.Mkdir(filepath.Join(kafka, StateName), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := CheckNotKafka(kafka); err != nil {
			t.Errorf("an earlier version's data among Kafka's: %v", err)
		}
	}
}
