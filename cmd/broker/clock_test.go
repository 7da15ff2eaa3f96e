package broker

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"millrace/engine"
	"millrace/engine/tailcache"
	"millrace/kafka/group"
	"millrace/meta"
	"millrace/meta/cluster"
	"millrace/perf"
)

// A broker whose clock is far from its newest record timestamps refuses to start and says what to do, even if those records are
// in an additional data directory. It starts once the operator confirms the clock.
func TestStartRefusesAClockFarOff(t *testing.T) {
	dir := t.TempDir()
	dirs := filepath.Join(dir, "a") + "," + filepath.Join(dir, "b")
	b, _ := start(t, parse(t, dirs, "cordoned.log.dirs", filepath.Join(dir, "a")))
	produce(t, b, "numbers", 0, 10)
	stop(t, b)
	f := func(moved time.Duration, check string) error {
		t.Helper()
		b := &Broker{config: parse(t, dirs, "millrace.clock.check", check), log: slog.New(slog.DiscardHandler),
			cache: tailcache.New(1 << 20), pool: perf.NewPool(1 << 20), machine: cluster.NewMachine(), groups: group.NewStore()}
		b.simulate = func(e *engine.Options, _ *meta.Options) {
			e.Now = func() time.Time { return time.Now().Add(moved) }
		}
		err := b.open(context.Background())
		stop(t, b)
		return err
	}
	for _, moved := range []time.Duration{-48 * time.Hour, 800 * 24 * time.Hour} {
		if err := f(moved, "true"); !errors.Is(err, engine.ErrClock) || !strings.Contains(err.Error(), "millrace.clock.check=false") {
			t.Errorf("moved by %v: %v", moved, err)
		}
	}
	if err := f(-48*time.Hour, "false"); err != nil {
		t.Error(err)
	}
	b, _ = start(t, parse(t, dirs))
	consume(t, b, "numbers", 10)
	stop(t, b)
}
