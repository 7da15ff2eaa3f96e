package intact

import (
	"context"
	"fmt"
	"iter"
	"path/filepath"
	"slices"
	"strings"

	"millrace/diskio/disktest"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/tierformat"
	"millrace/objstore"
	"millrace/perf"
)

// Dir is a data directory.
type Dir struct {
	Disk *disktest.Disk
	Path string
}

// Census finds the copies of one cluster's records, and remembers those of which a broker has destroyed the last.
type Census struct {
	Reader
	// Dirs returns the data directories of all nodes, whether they run or not.
	Dirs func() []Dir
	// Store is nil if the cluster has no object store.
	Store objstore.Store

	losses  []loss
	objects map[uint32][]Append // by the checksum of an object
}

// loss holds appends whose last intact copy was destroyed. They may have been given up, which only the cluster can tell.
type loss struct {
	shard   model.ShardID
	appends []Range
	cause   string
}

// shardOfCopy returns the shard of a segment file that is part of a log, or is set aside. A file that is unfinished or is about to be
// removed is no copy.
func shardOfCopy(path string) (id model.ShardID, ok bool) {
	dir, name := filepath.Base(filepath.Dir(path)), filepath.Base(path)
	if _, _, ok := ondisk.ParseSegmentName(strings.TrimSuffix(name, ".cut")); !ok || filepath.Ext(dir) == ".deleted" || filepath.Ext(dir) == ".future" {
		return id, false
	}
	dir, _, _ = strings.Cut(dir, ".")
	return ondisk.ParseShardName(dir)
}

// all yields the intact appends of each copy of a shard, except for one object.
func (c *Census) all(id model.ShardID, except string) iter.Seq[[]Append] {
	return func(yield func([]Append) bool) {
		prefix := id.String() + "."
		for _, dir := range c.Dirs() {
			for _, shard := range dir.Disk.Names(dir.Path) {
				if !strings.HasPrefix(shard+".", prefix) {
					continue
				}
				for _, name := range dir.Disk.Names(filepath.Join(dir.Path, shard)) {
					path := filepath.Join(dir.Path, shard, name)
					if _, ok := shardOfCopy(path); ok && !yield(c.InSegment(dir.Disk.OnDevice(path), id)) {
						return
					}
				}
			}
		}
		if c.Store == nil {
			return
		}
		for o := range c.Store.List(context.Background(), "", "") {
			if o.Name != except && strings.Contains(o.Name, tierformat.Prefix(id)) && !yield(c.inObject(o, id)) {
				return
			}
		}
	}
}

// inObject returns the appends of an object's intact chunks. Without its footer, nobody can read any.
func (c *Census) inObject(o objstore.Object, id model.ShardID) (all []Append) {
	b := make([]byte, o.Size)
	n, _ := c.Store.GetRange(context.Background(), o.Name, 0, b)
	sum := perf.CRC32C(b[:n])
	if known, ok := c.objects[sum]; ok {
		return known
	}
	name, _ := tierformat.ParseName(id, o.Name[strings.Index(o.Name, tierformat.Prefix(id)):])
	size, err := tierformat.FooterSize(b, o.Size)
	if err != nil {
		return nil
	}
	footer, err := tierformat.ParseFooter(b[o.Size-size:], id, tierformat.Ref{ID: name, Size: o.Size, FooterSize: size})
	if err != nil {
		return nil
	}
	if c.objects == nil {
		c.objects = map[uint32][]Append{}
	}
	for _, chunk := range footer.Chunks {
		all = append(all, c.decode(b[chunk.Position:][:chunk.Size], chunk, id.Identity())...)
	}
	c.objects[sum] = all
	return all
}

// Displaced is called after a broker has removed, renamed or overwritten a file, with its former path and content.
func (c *Census) Displaced(by, path string, before []byte) {
	if id, ok := shardOfCopy(path); ok {
		c.noteLoss(id, c.InSegment(before, id), "", fmt.Sprintf("%s has removed or overwritten %s", by, path))
	}
}

// Deleting is called before a broker deletes an object.
func (c *Census) Deleting(by, name string) {
	parts := strings.Split(name, "/")
	if len(parts) < 3 {
		return
	}
	if id, ok := ondisk.ParseShardName(parts[len(parts)-3] + "-" + parts[len(parts)-2]); ok {
		for o := range c.Store.List(context.Background(), name, "") {
			c.noteLoss(id, c.inObject(o, id), name, fmt.Sprintf("%s has deleted the object %s", by, name))
		}
	}
}

// noteLoss records the appends of which no copy is left. Replicas that have the same leader epoch at an offset have the same record.
func (c *Census) noteLoss(id model.ShardID, gone []Append, object, cause string) {
	type key struct {
		base  int64
		epoch int32
	}
	missing := map[key]bool{}
	for _, a := range gone {
		if a.Header.RecordCount > 0 {
			missing[key{a.Base, a.Header.LeaderEpoch}] = true
		}
	}
	for appends := range c.all(id, object) {
		for _, a := range appends {
			if a.Header.RecordCount > 0 {
				delete(missing, key{a.Base, a.Header.LeaderEpoch})
			}
		}
		if len(missing) == 0 {
			return
		}
	}
	l := loss{shard: id, cause: cause}
	for _, a := range gone {
		if missing[key{a.Base, a.Header.LeaderEpoch}] {
			l.appends = append(l.appends, a.Range)
		}
	}
	if l.appends != nil {
		c.losses = append(c.losses, l)
	}
}

// Snapshot returns a function that forgets the losses from now on, for when all disks go back to this moment. Records that are written and
// rightly deleted until then would otherwise seem lost, once the log start is back below them.
func (c *Census) Snapshot() (goBack func()) {
	before := slices.Clone(c.losses)
	return func() { c.losses = before }
}

// Partition is what a healthy cluster says of a partition. The zero value is that of a deleted topic.
type Partition struct {
	Committed Range // from the log start offset to the high watermark
	Compacted bool
	Replicas  int
}

// Judge returns an error if a loss has left a gap among the committed offsets of a partition, and forgets the losses. An offset that
// has been used again is no gap: the checkers of the clients know whether the truncated record had been committed. describe may block.
func (c *Census) Judge(describe func(model.ShardID) Partition) error {
	for losses := c.losses; len(losses) > 0; losses = c.losses {
		id := losses[0].shard
		c.losses = slices.DeleteFunc(slices.Clone(losses), func(l loss) bool { return l.shard == id })
		// Retention goes on, so the log start must not be older than the list of copies.
		stored, verified := c.stored(id), c.verified(id)
		p := describe(id)
		for _, l := range losses {
			for _, a := range l.appends {
				if l.shard == id && a.Overlaps(p.Committed) && !stored.overlaps(a) && !(p.Compacted && verified.overlaps(a)) {
					return fmt.Errorf("last copy destroyed: offsets %d to %d were intact until %s", a.Base, a.End-1, l.cause)
				}
			}
		}
	}
	return nil
}

// ranges are in no order.
type ranges []Range

func (all ranges) overlaps(r Range) bool { return slices.ContainsFunc(all, r.Overlaps) }

// stored returns the offsets of the intact appends with records, in all copies of a shard.
func (c *Census) stored(id model.ShardID) (all ranges) {
	for appends := range c.all(id, "") {
		for _, a := range appends {
			switch last := len(all) - 1; {
			case a.Header.RecordCount == 0:
			case last >= 0 && all[last].End == a.Base:
				all[last].End = a.End
			default:
				all = append(all, a.Range)
			}
		}
	}
	return all
}

// verified returns the offsets that verify in any replica of a shard.
func (c *Census) verified(id model.ShardID) (all ranges) {
	for _, dir := range c.Dirs() {
		all = append(all, c.ReadReplica(dir.Disk, filepath.Join(dir.Path, id.String()), id).Verified...)
	}
	return all
}

// Repairable returns the corruption in a data directory's logs of which an intact copy exists.
func (c *Census) Repairable(dir Dir) (all []Corruption) {
	for _, name := range dir.Disk.Names(dir.Path) {
		id, ok := ondisk.ParseShardName(name)
		if !ok {
			continue
		}
		if corrupt := c.ReadReplica(dir.Disk, filepath.Join(dir.Path, name), id).Corrupt; corrupt != nil {
			intact := append(c.stored(id), c.verified(id)...)
			all = append(all, slices.DeleteFunc(corrupt, func(at Corruption) bool { return at.Position > 0 && !intact.overlaps(at.Range) })...)
		}
	}
	return all
}
