package cli

import (
	"os"
	"os/exec"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"millrace/cmd/cli/base"
	"millrace/diskio"
	"millrace/engine"
	"millrace/perf"
)

const compactName = "compact"

// compactCommand returns the hidden command that a broker runs as a child process to compact its topics. It reads jobs from
// stdin and reports on stdout.
func compactCommand(a *base.App) *cobra.Command {
	return &cobra.Command{
		Use:    compactName,
		Short:  "Compact segments for the broker that started this",
		Hidden: true,
		Args:   base.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			perf.StepAside()
			_ = os.WriteFile("/proc/self/comm", []byte("millrace"), 0) // otherwise ps and top show "exe"
			// Signals are meant for the broker, which stops this process itself. If it is killed, the next start removes
			// unfinished files.
			signal.Ignore(os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE, syscall.SIGQUIT)
			return engine.Compact(diskio.Plain(), a.In, a.Out)
		},
	}
}

// compactProcess returns the command that runs compactCommand in the binary of the current process.
func compactProcess() *exec.Cmd {
	return &exec.Cmd{Path: "/proc/self/exe", Args: []string{"millrace", compactName}}
}
