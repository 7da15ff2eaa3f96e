package inspect

import (
	"path/filepath"

	"millrace/diskio"
	"millrace/engine/journal"
)

// readJournal loads the appends that the segments may lack after a power failure.
func (in *inspection) readJournal() (err error) {
	in.journal, err = journal.Read(in.fs, in.dir)
	if err != nil {
		return in.visitor.damage(&Damage{Path: filepath.Join(in.dir, journal.DirName), Offset: -1, Err: err})
	}
	for _, path := range in.journal.Damaged {
		if err := in.note(path + " has invalid entries, as after a power failure; the next start skips them"); err != nil {
			in.journal.Close()
			return err
		}
	}
	return nil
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
