package writable

import (
	"cmp"
	"path/filepath"
	"strconv"

	"millrace/diskio"
)

// Check writes more than an append needs, so that a directory at the very edge of a limit does not pass.
const (
	checkFiles     = 8
	checkFileBytes = 256 << 10
)

// Check creates dir, writes a few files into it without an fsync, and removes it again. It returns the first refusal, and blocks.
func Check(fsys diskio.FS, dir string) error {
	_ = fsys.RemoveAll(dir) // If something remains, writeFiles fails.
	err := writeFiles(fsys, dir)
	return cmp.Or(err, fsys.RemoveAll(dir))
}

func writeFiles(fsys diskio.FS, dir string) error {
	if err := fsys.MkdirAll(dir); err != nil {
		return err
	}

	content := make([]byte, checkFileBytes)
	for i := range checkFiles {
		f, err := fsys.Create(filepath.Join(dir, strconv.Itoa(i)))
		if err != nil {
			return err
		}
		defer f.Close() // All are open at once, to show that there are descriptors to spare.
		if _, err := f.WriteAt(content, 0); err != nil {
			return err
		}
	}
	return nil
}
