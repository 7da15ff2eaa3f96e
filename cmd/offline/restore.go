package offline

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"millrace/diskio"
	"millrace/engine/model"
	"millrace/engine/tierformat"
	"millrace/internal/sys"
	"millrace/kafka/group"
	"millrace/meta"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/node/backup"
	"millrace/node/datadir"
	"millrace/node/membership"
	"millrace/node/tier"
	"millrace/objstore"
)

// restoreReaders is how many partitions are looked up in the store at a time.
const restoreReaders = 16

// factorsName is the file in which a restore leaves the replication factors of the lost cluster. No broker reads it.
const factorsName = "replication-factors.json"

// RestoreOptions say which cluster to restore, and into which data directories.
type RestoreOptions struct {
	Store     objstore.Store // The store that millrace.tier.url names.
	ClusterID string         // may be empty if the store holds one cluster
	DataDirs  []string       // The first directory receives the cluster state.
	NodeID    int32
	Drill     bool // neither the restore nor the restored cluster writes to the store

	// Warn and Progress are required. They are never called concurrently.
	Warn     func(error)
	Progress func(done, partitions int)
}

// Restoration is a backup that has been read and rewritten for a single node. Apply writes it to disk.
type Restoration struct {
	ClusterID string
	State     *backup.State
	Image     *cluster.Image
	Groups    *group.Store
	group.Recovered
	Tiers   map[model.ShardID]cluster.Tier // The range of each partition that the store holds.
	Damage  map[model.ShardID][]error      // The missing or damaged objects within that range.
	Unknown []string                       // The directories of topics that were created after the backup.
	// FactorsFile is where Apply writes the replication factors that topics had, as a JSON object by name. It is empty if all were 1.
	FactorsFile string

	factors  map[string]int
	o        RestoreOptions
	store    objstore.Store // The store, with the cluster ID as its prefix.
	machines map[uint8]meta.Machine
}

// PlanRestore reads the newest backup, and changes nothing.
func PlanRestore(ctx context.Context, o RestoreOptions) (*Restoration, error) {
	for _, dir := range o.DataDirs {
		if err := checkUnused(dir); err != nil {
			return nil, err
		}
	}
	// Retries are per request: a step can take hundreds of requests, and a throttling store would fail some in every attempt.
	o.Store = objstore.Retrying(o.Store)
	r := &Restoration{o: o, machines: NewMachines(), Tiers: map[model.ShardID]cluster.Tier{}, Damage: map[model.ShardID][]error{}}
	owners, err := r.readState(ctx)
	if err != nil {
		return nil, err
	}
	machine := r.machines[ClusterMachine].(*cluster.Machine)
	r.Image, r.Groups = machine.Image(), r.machines[GroupMachine].(*group.Store)
	if err := r.findUnknown(ctx); err != nil {
		return nil, err
	}
	if err := r.findEnds(ctx); err != nil {
		return nil, err
	}
	r.factors = replicationFactors(r.Image)
	if len(r.factors) > 0 {
		r.FactorsFile = filepath.Join(o.DataDirs[0], factorsName)
	}
	machine.Recover(o.NodeID)
	for _, epoch := range owners {
		if epoch > r.State.Epoch { // an earlier restore began with this state too, and may have used the next epochs
			machine.Recover(o.NodeID)
		}
	}
	epoch := max(backup.Highest(owners)+1, r.State.Epoch+1, uint64(time.Now().UnixMilli()))
	machine.Rehome(o.NodeID, cluster.StoreClaim{Epoch: epoch, Drill: o.Drill})
	r.Image = machine.Image()
	r.Recovered, err = r.Groups.Recover(time.Now().UnixMilli(), func(id model.ShardID) int64 { return r.Tiers[id].End })
	return r, err
}

// replicationFactors returns each topic's replication factor, omitting factors of 1. If a topic's partitions differ, the
// highest counts.
func replicationFactors(image *cluster.Image) map[string]int {
	factors := map[string]int{}
	for t := range image.Topics {
		for i := range t.Partitions {
			if n := len(t.Partitions[i].Target()); n > 1 {
				factors[t.Name] = max(factors[t.Name], n)
			}
		}
	}
	return factors
}

func checkUnused(dir string) error {
	entries, err := sys.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("data directory: %w", err)
	}
	for _, e := range entries {
		if e.Name() != datadir.LockName && e.Name() != "lost+found" {
			return fmt.Errorf("data directory %s is not empty (it holds %s): restore into an empty or new one", dir, e.Name())
		}
	}
	return nil
}

// readState fills the machines, and returns the epochs of the owner objects.
func (r *Restoration) readState(ctx context.Context) (owners []uint64, err error) {
	r.ClusterID, err = chooseCluster(ctx, r.o.Store, r.o.ClusterID)
	if err != nil {
		return nil, err
	}
	r.store = objstore.Sub(r.o.Store, r.ClusterID)
	owners, err = backup.Owners(ctx, r.store)
	if err != nil {
		return nil, err
	}
	epochMax := uint64(math.MaxUint64)
	if len(owners) > 0 { // A higher epoch belongs to a restore that was undone.
		epochMax = backup.Highest(owners)
	}
	r.State, err = backup.NewestState(ctx, r.store, epochMax, func(err error) { r.o.Warn(fmt.Errorf("%w; trying the one before", err)) })
	if err != nil {
		return nil, fmt.Errorf("cluster %s: %w", r.ClusterID, err)
	}
	err = meta.LoadBackup(r.State.Machines, r.machines)
	switch image := r.machines[ClusterMachine].(*cluster.Machine).Image(); {
	case err != nil: // The checksum matched, so this is no damage.
		return nil, fmt.Errorf("%s: %w (%w)", r.State.Name, backup.ErrNewerFormat, err)
	case image.Level > cluster.LevelMax:
		return nil, fmt.Errorf("%s has feature level %d: %w", r.State.Name, image.Level, backup.ErrNewerFormat)
	case image.ClusterID != r.ClusterID:
		return nil, fmt.Errorf("%s/%s belongs to cluster %s: give its directory that name again", r.ClusterID, r.State.Name, image.ClusterID)
	}
	return owners, nil
}

func chooseCluster(ctx context.Context, store objstore.Store, named string) (string, error) {
	ids, err := backup.Clusters(ctx, store)
	switch {
	case err != nil:
		return "", err
	case len(ids) == 0:
		return "", errors.New("the store holds no backup: give the millrace.tier.url of the lost cluster, without the cluster's id")
	case slices.Contains(ids, named):
		return named, nil
	case named == "" && len(ids) == 1:
		return ids[0], nil
	}
	for i, id := range ids {
		ids[i] += describeBackup(ctx, objstore.Sub(store, id))
	}
	return "", fmt.Errorf("name one of the store's clusters with --cluster-id:\n  %s", strings.Join(ids, "\n  "))
}

// describeBackup summarizes a cluster's backup, so that the operator can tell the lost cluster from an empty one that a blank
// node has founded since.
func describeBackup(ctx context.Context, store objstore.Store) string {
	machines := NewMachines()
	s, err := backup.NewestState(ctx, store, math.MaxUint64, func(error) {})
	if err == nil {
		err = meta.LoadBackup(s.Machines, machines)
	}
	if err != nil {
		return ": " + err.Error()
	}
	image, bytes, example := machines[ClusterMachine].(*cluster.Machine).Image(), int64(0), ""
	for t := range image.Topics {
		example = ", such as " + t.Name
		for i := range t.Partitions {
			bytes += image.Tier(model.ShardID{Topic: t.ID, Partition: int32(i)}).Bytes
		}
	}
	return fmt.Sprintf(", backed up at %s; %.1f MB of records, topics: %d%s",
		s.Taken.UTC().Format(time.RFC3339), float64(bytes)/1e6, image.TopicCount(), example)
}

// findUnknown lists the topics in the store that were created after the backup.
func (r *Restoration) findUnknown(ctx context.Context) error {
	const prefix = "topics/"
	known := map[string]bool{}
	for _, id := range r.Image.DeletedTiers() {
		known[tierformat.TopicPrefix(id)] = true
	}
	for t := range r.Image.Topics {
		known[tierformat.TopicPrefix(t.ID)] = true
	}
	dirs, err := objstore.Directories(ctx, r.store, prefix)
	r.Unknown = slices.DeleteFunc(dirs, func(dir string) bool { return known[prefix+dir+"/"] })
	return err
}

// findEnds finds the last uploaded object of each tiered partition, including uploads that are newer than the backup.
func (r *Restoration) findEnds(ctx context.Context) error {
	var ids []model.ShardID
	for t := range r.Image.Topics {
		for i := range t.Partitions {
			if config.Tiered(t.Configs) {
				ids = append(ids, model.ShardID{Topic: t.ID, Partition: int32(i)})
			}
		}
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var mu sync.Mutex
	var readers sync.WaitGroup
	for first := range restoreReaders {
		readers.Go(func() {
			for i := first; i < len(ids) && ctx.Err() == nil; i += restoreReaders {
				newest, damage, err := r.findEnd(ctx, ids[i])
				if err != nil {
					fail(fmt.Errorf("%s-%d: %w", r.Image.TopicByID(ids[i].Topic).Name, ids[i].Partition, err))
				}
				mu.Lock()
				if damage != nil {
					r.Damage[ids[i]] = damage
				}
				r.Tiers[ids[i]] = newest
				if ctx.Err() == nil {
					r.o.Progress(len(r.Tiers), len(ids))
				}
				mu.Unlock()
			}
		})
	}
	readers.Wait()
	return context.Cause(ctx)
}

func (r *Restoration) findEnd(ctx context.Context, id model.ShardID) (newest cluster.Tier, damage []error, err error) {
	known := r.Image.Tier(id)
	newest, err = tier.Newest(ctx, r.store, id, known)
	if err == nil {
		damage, err = tier.Verify(ctx, r.store, id, known, newest)
	}
	return newest, damage, err
}

// Apply writes the data directory and, unless this is a drill, the owner object that fences the old cluster. The owner object
// is written just before the final rename, so a directory that cannot be written leaves the old cluster running.
func (r *Restoration) Apply(ctx context.Context) (err error) {
	dir, claim := r.o.DataDirs[0], r.Image.Store
	if err := diskio.MakeHostDir(dir); err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	unlock, err := lockOffline(dir)
	if err != nil {
		return err
	}
	defer unlock()
	if err := checkUnused(dir); err != nil {
		return err
	}
	defer func() {
		if err != nil { // the next attempt needs an empty directory
			_ = sys.Remove(filepath.Join(dir, datadir.ProtectionName))
			_ = sys.Remove(filepath.Join(dir, factorsName))
		}
	}()
	if r.State.Protection != (membership.Protection{}) {
		if err := datadir.WriteJSON(filepath.Join(dir, datadir.ProtectionName), r.State.Protection); err != nil {
			return err
		}
	}
	if r.FactorsFile != "" {
		if err := datadir.WriteJSON(r.FactorsFile, r.factors); err != nil {
			return err
		}
	}
	o := meta.Options{Dir: filepath.Join(dir, datadir.StateName), NodeID: r.o.NodeID, ClusterID: r.ClusterID, Machines: r.machines}
	return meta.Create(o, claim.Epoch, func() error {
		if claim.Drill {
			return nil
		}
		return backup.PutOwner(ctx, r.store, claim.Epoch, "restored from "+r.State.Name)
	})
}
