package peer

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"millrace/bench/wire"
)

// Mosquitto returns the spec of the mosquitto on the PATH. It keeps messages in memory only, and drops none.
func Mosquitto(ctx context.Context, settings []string) (*Spec, error) {
	binary, err := exec.LookPath("mosquitto")
	if err != nil {
		return nil, fmt.Errorf("%w: install it (on Debian: apt install mosquitto)", err)
	}
	help, _ := exec.CommandContext(ctx, binary, "-h").Output() // some versions exit with 3
	version, _, _ := strings.Cut(strings.TrimPrefix(string(help), "mosquitto version "), "\n")
	// Switching to another user would clear the parent-death signal.
	text := "user root\nallow_anonymous true\nmax_queued_messages 0\nset_tcp_nodelay true\nconnection_messages false\n"
	for _, s := range settings {
		text += strings.Replace(s, "=", " ", 1) + "\n"
	}
	return &Spec{Name: "mosquitto", Program: ProgramMosquitto, Version: version, Configuration: text,
		Command: binary + " -c DIR/mosquitto.conf", lacks: []wire.Protocol{wire.Kafka, wire.KafkaTLS},
		prepare: func(_ context.Context, dir string, at seat) ([]string, error) {
			file := filepath.Join(dir, "mosquitto.conf")
			return []string{binary, "-c", file}, os.WriteFile(file, fmt.Appendf(nil, "listener %d 127.0.0.1\n%s", at.mqttPort, text), 0o644)
		}}, nil
}
