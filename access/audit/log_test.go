package audit

import (
	"log/slog"
	"strconv"
	"strings"
	"testing"
)

func TestFloodIsCountedAndHidesNoOtherKind(t *testing.T) {
	var out strings.Builder
	l := New(slog.New(slog.NewTextHandler(&out, nil)))
	for i := range distinctMax + 100 {
		l.Count(Event{Kind: "denied", Name: strconv.Itoa(i)})
	}
	for range 3 {
		l.Count(Event{Kind: "login", Principal: "User:a"})
	}
	l.Flush()
	text := out.String()
	if strings.Count(text, "\n") != distinctMax+4 || !strings.Contains(text, "User:a repeats=2") || !strings.Contains(text, "repeats=99") {
		t.Error(text[len(text)-1000:])
	}
}
