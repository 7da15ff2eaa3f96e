package cli

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"millrace/cmd/cli/base"
	"millrace/cmd/settings"
	"millrace/internal/sleep"
	"millrace/meta/config"
)

// ephemeralDefaults let many test brokers run side by side, quietly and without waits.
var ephemeralDefaults = map[string]string{
	"listeners": "PLAINTEXT://127.0.0.1:0", "millrace.admin.listen": "", "millrace.log.level": "warn",
	"group.initial.rebalance.delay.ms": "0", "millrace.meta.fsync": "false",
}

// serveEphemeral runs a broker for another program's tests, on a temporary directory that it removes afterwards.
func serveEphemeral(parent context.Context, a *base.App, flags settings.Flags, started time.Time) error {
	ctx, stop := untilOrphaned(parent)
	defer stop()
	given, err := settings.Merge(flags, a.Environ)
	if err != nil {
		return base.Usagef("settings:%s", listed(err))
	}
	dir, err := os.MkdirTemp("", "millrace-")
	if err != nil {
		return fmt.Errorf("temporary directory: %w; set TMPDIR to a writable directory", err)
	}
	defer os.RemoveAll(dir)

	// The cluster state must end with the records, wherever the settings would put it.
	const noMetadataDir = "metadata.log.dir="
	flags.DataDir = dir
	flags.Set = slices.DeleteFunc(slices.Clone(flags.Set), func(pair string) bool {
		return strings.HasPrefix(strings.ReplaceAll(pair, " ", ""), noMetadataDir)
	})
	flags.Set = append(flags.Set, noMetadataDir)
	for name, value := range ephemeralDefaults {
		if _, ok := given[name]; !ok {
			flags.Set = append(flags.Set, name+"="+value)
		}
	}
	load := func() (*config.Broker, error) { return loadSettings(a, flags) }
	loaded, err := load()
	if err != nil {
		return base.Usagef("settings:%s", listed(err))
	}
	announce := func(addresses []string) {
		if _, err := fmt.Fprintln(a.Out, addresses[0]); err != nil {
			stop() // The parent exited before untilOrphaned began to watch it.
		}
	}
	return withLog(a, loaded, func(log *slog.Logger) error { return runServe(ctx, a, log, loaded, started, load, announce) })
}

// untilOrphaned returns a context that is cancelled when the parent process exits. It polls, because PR_SET_PDEATHSIG fires as
// soon as the thread that spawned this process exits, which is common in test runners.
func untilOrphaned(outer context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(outer)
	parent := os.Getppid()
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for sleep.For(ctx, 100*time.Millisecond) {
			if os.Getppid() != parent {
				cancel()
			}
		}
	})
	return ctx, func() {
		cancel()
		watcher.Wait()
	}
}
