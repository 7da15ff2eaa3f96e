// Command estimate checks `millrace tune --estimate` against what brokers then do, and fails if it is too far off.
//
//	go run ./bench/estimate [-mb 60]
//	go run ./bench/estimate sample FILE...
//
// The first form checks the loads that a host is said to carry, on a modelled volume. It needs what package volume needs. The second
// checks what a load of real records is said to need, on three nodes.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"

	"millrace/bench/internal/command"
	"millrace/bench/volume"
)

func main() {
	volume.ServeIfAsked()
	command.Main("bench-estimate", func(ctx context.Context, args []string) error {
		if len(args) > 0 && args[0] == "sample" {
			return checkSamples(ctx, args[1:])
		}
		return checkVolume(ctx, args)
	})
}

// runEstimate runs the command as a user does, and decodes its JSON.
func runEstimate(ctx context.Context, binary string, report any, args ...string) error {
	cmd := exec.CommandContext(ctx, binary, append([]string{"tune", "--estimate", "--json"}, args...)...)
	cmd.Stderr = os.Stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	out, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("%s tune: %w", binary, err)
	}
	return json.Unmarshal(out, report)
}
