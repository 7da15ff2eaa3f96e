package inspect

import (
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"millrace/diskio"
	"millrace/engine/journal"
	"millrace/engine/ondisk"
)

// readJournal loads the appends that the segments may lack after a power failure. An unreadable journal and each lasting fault go to
// the visitor as damage, and only the visitor's error is returned.
func (in *inspection) readJournal() (err error) {
	in.journal, err = journal.Read(in.fs, in.dir)
	if err != nil {
		return in.visitor.damage(&Corruption{Path: filepath.Join(in.dir, journal.DirName), Offset: -1, Err: err})
	}

	for _, f := range in.lastingFaults() {
		cause := "an entry is damaged, or was torn by a power failure"
		if f.Missing {
			cause = "the file is missing; put it back before the next start if you can"
		}
		err := fmt.Errorf("%w: %s: logs may lack acknowledged records, which only other replicas can supply", ondisk.ErrCorrupt, cause)
		if err := in.visitor.damage(&Corruption{Path: f.Path, Position: f.Position, Offset: -1, Err: err}); err != nil {
			in.journal.Close()
			return err
		}
	}
	return nil
}

// lastingFaults returns the journal's faults that a second reading finds too, and that are thus not the work of a running broker.
func (in *inspection) lastingFaults() []journal.Fault {
	if len(in.journal.Faults) == 0 {
		return nil
	}

	time.Sleep(rereadPause)
	again, err := journal.Read(in.fs, in.dir)
	if err != nil {
		return in.journal.Faults
	}
	defer again.Close()
	return slices.DeleteFunc(again.Faults, func(f journal.Fault) bool { return !slices.Contains(in.journal.Faults, f) })
}

// replayJournal must precede the creation of a gap segment, into which a later replay would write the entries of the lost one.
func replayJournal(fsys diskio.FS, dir string) error {
	contents, err := journal.Read(fsys, dir)
	if err != nil {
		return err
	}
	defer contents.Close()
	return contents.Replay()
}
