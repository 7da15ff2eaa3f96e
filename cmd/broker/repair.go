package broker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"millrace/diskio"
	"millrace/engine"
	"millrace/kafka/group"
	"millrace/meta"
	"millrace/meta/cluster"
)

// Repair tells report what keeps a broker from starting on the data directory, or partitions out of service, and what is
// done, or without apply would be done, about it; nothing where there is nothing to do. Nothing is removed: what is replaced is kept beside it. It refuses
// a directory that is in use, and one that it cannot repair. fsys is any that reaches the directory.
func Repair(ctx context.Context, dir string, fsys diskio.FS, apply bool, report func(string)) error {
	lock, err := lockForRepair(dir, fsys)
	if err != nil {
		return err
	}
	err = repairMeta(ctx, meta.Options{Dir: filepath.Join(dir, metaName)}, apply, report)
	if err == nil {
		err = engine.Repair(dir, fsys, apply, report)
	}
	if err == nil {
		err = checkState(dir)
	}
	return errors.Join(err, lock.Close())
}

// SkipEntry drops the entry of the cluster state's log that a failed start has named. Its other arguments are those of Repair.
func SkipEntry(ctx context.Context, dir string, fsys diskio.FS, index uint64, apply bool, report func(string)) error {
	lock, err := lockForRepair(dir, fsys)
	if err != nil {
		return err
	}
	repaired, err := meta.SkipEntry(ctx, meta.Options{Dir: filepath.Join(dir, metaName), Machines: newMachines()}, index, apply)
	if err == nil {
		reportMetaRepair(repaired, apply, report)
	}
	return errors.Join(err, lock.Close())
}

func lockForRepair(dir string, fsys diskio.FS) (io.Closer, error) {
	lock, err := fsys.Lock(filepath.Join(dir, lockName))
	if errors.Is(err, diskio.ErrLocked) {
		return nil, fmt.Errorf("data directory %s is in use by a broker; stop it first", dir)
	}
	if err != nil {
		return nil, fmt.Errorf("data directory: lock: %w", err)
	}
	return lock, nil
}

// checkState returns an error where partitions are left without the cluster state that names their topics.
func checkState(dir string) error {
	if _, err := os.Stat(filepath.Join(dir, metaName)); !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if further, _ := readIdentity(dir); further.First != "" {
		return nil // that is in the first directory
	}
	shards, _ := filepath.Glob(filepath.Join(dir, "*", "shard.json"))
	if len(shards) == 0 {
		return nil
	}
	return stateLost(dir, len(shards), filepath.Join(dir, metaName))
}

// stateLost says that nobody knows the topics of the shards in a directory.
func stateLost(dir string, shards int, state string) error {
	return fmt.Errorf("data directory %s holds %d shards, but no cluster state says which topics they are: %s is missing or new; "+
		"put it back from where it was, or, to begin anew without these records, move the shard directories away or start with an empty --data-dir",
		dir, shards, state)
}

// newMachines returns every machine of the cluster state, empty.
func newMachines() map[uint8]meta.Machine {
	return map[uint8]meta.Machine{clusterMachine: cluster.NewMachine(), groupMachine: group.NewStore()}
}

// repairMeta repairs the cluster state in o.Dir.
func repairMeta(ctx context.Context, o meta.Options, apply bool, report func(string)) error {
	o.Logger = slog.New(slog.DiscardHandler)
	o.Machines = newMachines()
	repaired, err := meta.RepairDir(ctx, o, apply)
	if err != nil {
		return fmt.Errorf("cluster state: %w", err)
	}
	if repaired.Damage != nil {
		reportMetaRepair(repaired, apply, report)
	}
	return nil
}

func reportMetaRepair(repaired *meta.Repair, apply bool, report func(string)) {
	verb := "would be"
	if apply {
		verb = "was"
	}
	report(fmt.Sprintf("cluster state: %v", repaired.Damage))
	report(fmt.Sprintf("  it %s made again of %s", verb, repaired.From))
	if repaired.Aside != "" {
		report(fmt.Sprintf("  the damaged files %s kept in %s", verb, repaired.Aside))
	}
}
