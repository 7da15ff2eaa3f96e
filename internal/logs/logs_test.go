package logs

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
)

func TestLevelsOfComponents(t *testing.T) {
	var out bytes.Buffer
	levels := Levels{"": slog.LevelWarn, "engine": slog.LevelDebug}
	log := New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug}), levels, "broker")
	engine, net := For(log, "engine").With("shard", 1), For(log, "netio").WithGroup("g")
	f := func(want ...string) {
		t.Helper()
		out.Reset()
		log.Info("one")
		engine.Debug("two")
		net.Warn("three", "k", "v")
		var got []string
		for line := range strings.Lines(out.String()) {
			_, rest, _ := strings.Cut(strings.TrimSpace(line), "level=")
			got = append(got, rest)
		}
		if strings.Join(got, "|") != strings.Join(want, "|") {
			t.Errorf("%q, want %q", got, want)
		}
	}
	two, three := "DEBUG msg=two component=engine shard=1", "WARN msg=three component=netio g.k=v"
	f(two, three)
	set := func(log *slog.Logger, l Levels) { LevelsOf(log).Store(&l) }
	set(log, Levels{"": slog.LevelInfo})
	f("INFO msg=one component=broker", three)
	set(engine, Levels{"": slog.LevelError, "engine": slog.LevelDebug, "netio": slog.LevelInfo})
	f(two, three)
	plain := slog.New(slog.DiscardHandler)
	set(plain, Levels{"": slog.LevelDebug})
	if For(plain, "engine") != plain {
		t.Error("a logger of another kind was changed")
	}
}
