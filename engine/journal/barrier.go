package journal

import (
	"errors"
	"io/fs"
	"path/filepath"

	"millrace/diskio"
)

// barrierName is an empty journal file of a later version. Releases up to 0.9.0 refuse such a file before they recover any log, and
// check the feature level only afterwards. They would take a compressed segment for damaged, and raise the log start above it.
const barrierName = "0000000000000000.v2"

// BarEarlierReleases durably marks a data directory as one that may have compressed segments.
func BarEarlierReleases(fsys diskio.FS, dataDir string) error {
	dir := filepath.Join(dataDir, DirName)
	if err := fsys.MkdirAll(dir); err != nil {
		return err
	}

	f, err := fsys.Create(filepath.Join(dir, barrierName))
	if err == nil {
		err = f.Close()
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return errors.Join(fsys.SyncDir(dir), fsys.SyncDir(dataDir))
}
