package brokertest

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"

	"millrace/diskio"
)

// awaitUnlocked waits until the compaction processes of a killed broker have exited, so that its files can be removed.
func (b *Broker) awaitUnlocked() {
	for dir := range strings.SplitSeq(cmp.Or(b.settings["log.dirs"], b.DataDir), ",") {
		path := filepath.Join(dir, "broker.lock")
		if _, err := os.Stat(path); err != nil {
			continue
		}
		if lock, err := diskio.Plain().Lock(path); err == nil {
			lock.Close()
		}
	}
}
