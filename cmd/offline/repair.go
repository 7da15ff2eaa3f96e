package offline

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"

	"millrace/diskio"
	"millrace/engine/inspect"
	"millrace/meta"
	"millrace/node/datadir"
	"millrace/node/membership"
)

// Repair finds damage that keeps a broker from starting on dir or keeps partitions offline. It passes each finding and its
// remedy to report, and applies the remedies only if apply is set. Replaced files are kept, never deleted. It fails if the
// directory is in use or cannot be repaired. fsys may be any file system that can reach dir.
func Repair(ctx context.Context, dir string, fsys diskio.FS, apply bool, report func(string)) error {
	lock, err := lockForRepair(dir, fsys)
	if err != nil {
		return err
	}
	state := meta.Options{Dir: filepath.Join(dir, datadir.StateName), Member: membership.IsMember(dir)}
	damaged, err := RepairMeta(ctx, state, apply, report)
	if err == nil {
		err = repairShards(dir, fsys, apply, report)
	}
	if err == nil && !membership.IsMember(dir) && (apply || !damaged) {
		if image := storedImage(ctx, dir); image == nil || IsNew(image) {
			err = datadir.CheckNoShards(dir)
		}
	}
	return errors.Join(err, lock.Close())
}

// CheckOtherDirectories returns what is wrong with the other data directories of the broker that dir belongs to, or nil. A repair
// of dir cannot help with that. It changes nothing.
func CheckOtherDirectories(ctx context.Context, dir string) error {
	role, _ := datadir.RoleOf(dir)
	first := role.First
	if first == "" {
		return datadir.CheckFurther(dir)
	}

	image := storedImage(ctx, first)
	if image == nil {
		if damage := CheckState(ctx, first); damage != nil {
			return fmt.Errorf("the cluster state cannot be read: run `millrace inspect --repair --data-dir %s`: %w", first, damage)
		}
	}
	// A start on an empty volume leaves a new state behind. A member gets a lost one from the other nodes.
	if (image == nil || IsNew(image)) && !IsMember(dir) {
		return fmt.Errorf("the cluster state is no longer in %s: mount it, name its new place in the settings, or restore it from a backup",
			first)
	}
	return datadir.CheckFurther(first)
}

// IsMember reports whether a data directory belongs to a node of a cluster.
func IsMember(dir string) bool { return datadir.OfMember(dir) }

func repairShards(dir string, fsys diskio.FS, apply bool, report func(string)) error {
	found := false
	err := inspect.Repair(dir, fsys, apply, func(line string) {
		found = true
		report(line)
	})
	if found && IsMember(dir) {
		report("this is a node of a cluster: after its start it copies what other replicas have, so only the rest is lost")
	}
	return err
}

// SkipEntry drops the Raft log entry at index, which the error of a failed start names. Its other arguments are those of
// Repair.
func SkipEntry(ctx context.Context, dir string, fsys diskio.FS, index uint64, apply bool, report func(string)) error {
	lock, err := lockForRepair(dir, fsys)
	if err != nil {
		return err
	}
	repaired, err := meta.SkipEntry(ctx, meta.Options{Dir: filepath.Join(dir, datadir.StateName), Machines: NewMachines()}, index, apply)
	if err == nil {
		reportMetaRepair(repaired, apply, report)
	}
	return errors.Join(err, lock.Close())
}

func lockForRepair(dir string, fsys diskio.FS) (io.Closer, error) {
	lock, err := fsys.Lock(filepath.Join(dir, datadir.LockName))
	if errors.Is(err, diskio.ErrLocked) {
		return nil, fmt.Errorf("data directory %s is in use by a broker; stop it first", dir)
	}
	if err != nil {
		return nil, fmt.Errorf("data directory: lock: %w", err)
	}
	return lock, nil
}

// lockOffline keeps brokers out of a data directory until unlock is called.
func lockOffline(dir string) (unlock func(), err error) {
	fsys, err := diskio.Open(dir, diskio.Options{})
	if err != nil {
		return nil, err
	}
	lock, err := lockForRepair(dir, fsys)
	if err != nil {
		fsys.Close()
		return nil, err
	}
	return func() {
		lock.Close()
		fsys.Close()
	}, nil
}

// RepairMeta repairs the cluster state in o.Dir.
func RepairMeta(ctx context.Context, o meta.Options, apply bool, report func(string)) (damaged bool, _ error) {
	o.Logger = slog.New(slog.DiscardHandler)
	o.Machines = NewMachines()
	repaired, err := meta.RepairDir(ctx, o, apply)
	if err != nil {
		return false, fmt.Errorf("cluster state: %w", err)
	}
	if repaired.Damage != nil {
		reportMetaRepair(repaired, apply, report)
	}
	return repaired.Damage != nil, nil
}

func reportMetaRepair(repaired *meta.Repair, apply bool, report func(string)) {
	verb := "would be"
	if apply {
		verb = "was"
	}
	report(fmt.Sprintf("cluster state: %v", repaired.Damage))
	if repaired.Rejoin {
		report(fmt.Sprintf("  it %s set aside: the next start gets the state from the cluster and keeps the partitions", verb))
		report("  if the other voters are no majority, as in a cluster of one or two nodes, see `millrace cluster recover --help`")
	} else {
		report(fmt.Sprintf("  it %s rebuilt from %s", verb, repaired.From))
		report("  if topics were created after that, the next start renames their partitions to *.orphan: prefer a newer backup")
		report("  with an object store: if changes are lost, nothing is uploaded until you run `millrace cluster recover`")
		report("  lost changes can bring back old passwords and permissions: " +
			"on a secured broker, check `millrace user list` and `millrace acl list`")
	}
	if repaired.Aside != "" {
		report(fmt.Sprintf("  the damaged state %s kept in %s", verb, repaired.Aside))
	}
}

// CheckState returns the damage of the cluster state in a data directory, an fs.ErrPermission if it may not be read, or nil. A broker
// may be running there.
func CheckState(ctx context.Context, dir string) error {
	check := func() error {
		o := meta.Options{Dir: filepath.Join(dir, datadir.StateName), Machines: NewMachines(), Member: membership.IsMember(dir)}
		return meta.Check(ctx, o)
	}
	first := check()
	if first == nil {
		return nil
	}
	if again := check(); again == nil || again.Error() != first.Error() { // The files have changed meanwhile.
		return nil
	}
	return first
}
