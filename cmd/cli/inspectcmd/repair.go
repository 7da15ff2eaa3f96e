package inspectcmd

import (
	"fmt"
	"os"
	"path/filepath"

	"millrace/cmd/cli/base"
	"millrace/cmd/offline"
	"millrace/diskio"
	"millrace/internal/escape"
	"millrace/node/datadir"
)

// repair shows the repairs that would let a broker start on the directory again. With --dry-run=false it performs them.
func repair(a *base.App, f *inspectFlags, fs diskio.FS) error {
	if _, err := os.Stat(filepath.Join(f.dir, "broker.lock")); err != nil {
		return fmt.Errorf("%s is not a broker's data directory: %w", f.dir, err)
	}
	defer a.RestoreOwner(f.dir)
	found := false
	report := func(line string) {
		found = true
		fmt.Fprintln(a.Out, escape.Text(line))
	}
	var err error
	if f.skipEntry != 0 {
		err = offline.SkipEntry(a.Context, f.dir, fs, f.skipEntry, !f.dryRun, report)
	}
	// After a dry run the entry is still there, and would hide whatever else needs repair.
	if err == nil && (f.skipEntry == 0 || !f.dryRun) {
		err = offline.Repair(a.Context, f.dir, fs, !f.dryRun, report)
	}
	damaged := false
	if err == nil && (!found || !f.dryRun) { // a dry run would list repairable damage as beyond repair
		damaged, err = reportDamage(a, f.dir, fs)
	}
	if err != nil {
		return err
	}

	elsewhere := offline.CheckOtherDirectories(a.Context, f.dir)
	switch {
	case !found && !damaged && elsewhere != nil:
		return fmt.Errorf("nothing to repair here, but %w", elsewhere)
	case found && !f.dryRun && elsewhere != nil:
		return fmt.Errorf("this directory is repaired, but %w", elsewhere)
	case !found && damaged:
		return base.ErrQuiet
	case !found && datadir.MissingState(f.dir) != "":
		fmt.Fprintf(a.Out, "nothing to repair here, but the cluster state is no longer in %s: mount it, or name its new place in the settings\n",
			escape.Text(datadir.MissingState(f.dir)))
		return nil
	case !found:
		fmt.Fprintln(a.Out, "nothing to repair: a broker starts on this directory with all its partitions")
		return nil
	case !f.dryRun:
		fmt.Fprintln(a.Out, "repaired")
		return nil
	}
	fmt.Fprintln(a.Out, "nothing was changed; --dry-run=false does it")
	return base.ErrQuiet
}
