package routine

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

const (
	tableFile   = "kafka.txt"
	tableHeader = `# What the clients met in the routine on Apache Kafka 4.4. "make test-routine ON=kafka" adds what one more run meets.
#   error API CODE: the clients that were sent it
#   fault STEP ROLE KIND: the clients that had it
`
)

// table has the clients of each row. It is the union of several runs.
type table map[string][]string

func (f finding) row() string {
	if f.fault != "" {
		return "fault " + f.step + " " + f.fault
	}
	return "error " + f.api + " " + f.code
}

func tableOf(found []finding) table {
	t := table{}
	t.add(found)
	return t
}

func (t table) add(found []finding) {
	for _, f := range found {
		t[f.row()] = slices.Compact(slices.Sorted(slices.Values(append(t[f.row()], f.client))))
	}
}

func (t table) String() string {
	var text strings.Builder
	for _, row := range slices.Sorted(maps.Keys(t)) {
		fmt.Fprintf(&text, "%s: %s\n", row, strings.Join(t[row], " "))
	}
	return text.String()
}

func readTable(t *testing.T) table {
	text, err := os.ReadFile(tableFile)
	if !errors.Is(err, fs.ErrNotExist) {
		check(t, err)
	}
	rows := table{}
	for line := range strings.Lines(string(text)) {
		if row, clients, ok := strings.Cut(line, ":"); ok && !strings.HasPrefix(line, "#") {
			rows[row] = strings.Fields(clients)
		}
	}
	return rows
}
