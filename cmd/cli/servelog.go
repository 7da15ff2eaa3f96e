package cli

import (
	"log/slog"
	"os"
	"os/signal"
	"sync"
	"syscall"

	"millrace/internal/logs"
	"millrace/meta/config"
)

// withLog runs a broker with a log that can neither block nor kill it, and answers SIGQUIT with a goroutine dump, also
// during startup and shutdown.
func (a *App) withLog(loaded *config.Broker, run func(*slog.Logger) error) error {
	// Go ends a process whose standard error is a broken pipe unless SIGPIPE is handled. This is never undone, since a
	// blocked write may fail after the return; signal.Ignore would be inherited by child processes.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	out := logs.NewOutput(a.Err, loaded.LogFormat == "text" || loaded.LogFormat != "json" && a.Terminal)
	defer onSignal(syscall.SIGQUIT, out.DumpGoroutines)()
	defer out.Flush()
	if err := run(logs.New(out, loaded.LogLevels, "broker")); err != nil {
		printError(out, err) // Run would write it past the queue, and could block
		return errQuiet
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
