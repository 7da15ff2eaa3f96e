package cli

import (
	"os"
	"os/exec"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"millrace/diskio"
	"millrace/engine"
	"millrace/perf"
)

const compactName = "compact"

// compactCommand is what a broker starts to compact its topics: it takes orders and reports through pipes, is not for
// people, and not listed.
func (a *App) compactCommand() *cobra.Command {
	return &cobra.Command{
		Use:    compactName,
		Short:  "Compact segments for the broker that started this",
		Hidden: true,
		Args:   noArgs,
		RunE: func(*cobra.Command, []string) error {
			perf.StepAside()
			_ = os.WriteFile("/proc/self/comm", []byte("millrace"), 0) // or tools show the name that it was started by, exe
			// Signals are meant for the broker, which ends this process. After a kill the next start removes unfinished files.
			signal.Ignore(os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE, syscall.SIGQUIT)
			return engine.Compact(diskio.Plain(), a.In, a.Out)
		},
	}
}

// compactProcess makes the command that runs this program, as it was started, as compactCommand.
func compactProcess() *exec.Cmd {
	return &exec.Cmd{Path: "/proc/self/exe", Args: []string{"millrace", compactName}}
}
