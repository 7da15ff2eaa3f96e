package storage

import (
	"path/filepath"
	"testing"

	bt "millrace/test/brokertest"
)

func TestUpgradedInstallationNamesItsCompression(t *testing.T) {
	t.Parallel()
	if bt.Outside() != "" {
		t.Skip("needs a directory of its own")
	}
	dir := t.TempDir()
	data := filepath.Join(dir, "data")
	bt.Want(t, "unpack", unpack("testdata/compressed-1.tar.gz", data), nil)
	const stored = "millrace.keep.compressed=false (stored by the upgrade)"
	printConfig := "serve --print-config --json --set compression.type=producer --data-dir "
	withheld := []string{`"value": "uncompressed"`, "From " + stored + ", over compression.type=producer (static)."}
	commandPrints(t, printConfig+data, withheld...)
	commandPrints(t, printConfig+t.TempDir(), "!uncompressed\",", "so this holds for a new installation")

	b, err := bt.Launch(dir, map[string]string{"millrace.clock.check": "false"})
	bt.Want(t, "start", err, nil)
	t.Cleanup(b.End)
	broker := " --timeout 60s --broker " + b.Addr
	declined := b.NewTopic(t, 1, map[string]string{bt.KeepCompressed: "false"})
	commandPrints(t, "topic describe logs"+broker, "compression: uncompressed, from "+stored, "!millrace.inherited")
	commandPrints(t, "topic describe "+declined.Name+broker, "compression: uncompressed, from millrace.keep.compressed=false (topic)")
	b.Stop(t)
	commandPrints(t, printConfig+data, withheld...)

	b.Restart(t)
	broker = " --timeout 60s --broker " + b.Addr
	commandPrints(t, "config set brokers compression.type=producer"+broker)
	commandPrints(t, "topic describe --json logs"+broker, `"value": "producer"`, `"origin": "compression.type=producer (dynamic default)"`)
	commandPrints(t, "topic describe "+declined.Name+broker, "compression: uncompressed")
	b.Stop(t)
	commandPrints(t, printConfig+data, "From compression.type=producer (dynamic default).")
}
