package cli

import (
	"log/slog"
	"os"
	"os/signal"
	"sync"
	"syscall"

	"millrace/cmd/cli/base"
	"millrace/internal/logs"
	"millrace/meta/config"
)

// withLog calls run with a logger that can neither block nor kill the broker. It answers SIGQUIT with a goroutine dump, even
// during startup and shutdown.
func withLog(a *base.App, loaded *config.Broker, run func(*slog.Logger) error) error {
	// Go kills a process whose standard error is a broken pipe unless SIGPIPE is handled. The handler is never removed, since a
	// blocked write may fail after this function returns. signal.Ignore is no alternative: child processes would inherit it.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	out := logs.NewOutput(a.Err, loaded.LogFormat == "text" || loaded.LogFormat != "json" && a.Terminal)
	defer onSignal(syscall.SIGQUIT, out.DumpGoroutines)()
	defer out.Flush()
	if err := run(logs.New(out, loaded.LogLevels, "broker")); err != nil {
		base.PrintError(out, err) // App.Run would bypass the log's queue, and could block.
		return base.ErrQuiet
	}
	return nil
}

// onSignal calls handle for each signal s, one call at a time, until stop is called.
func onSignal(s os.Signal, handle func()) (stop func()) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, s)
	var handler sync.WaitGroup
	handler.Go(func() {
		for range signals {
			handle()
		}
	})
	return func() {
		signal.Stop(signals)
		close(signals)
		handler.Wait()
	}
}
