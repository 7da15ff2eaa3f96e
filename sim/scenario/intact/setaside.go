package intact

import (
	"context"
	"path/filepath"
	"slices"
	"strings"

	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/tierformat"
)

// SetAside is a log that is out of service, or a segment that recovery has cut off.
type SetAside struct {
	Dir   Dir
	Shard model.ShardID
	Path  string
	files []string
}

// Kind returns the suffix of the name, such as ".moved".
func (a SetAside) Kind() string { return filepath.Ext(a.Path) }

// SetAsideIn lists what a data directory has set aside.
func SetAsideIn(dir Dir) (all []SetAside) {
	for _, name := range dir.Disk.Names(dir.Path) {
		log := SetAside{Dir: dir, Path: filepath.Join(dir.Path, name)}
		_, serves := ondisk.ParseShardName(name)
		for _, file := range dir.Disk.Names(log.Path) {
			path := filepath.Join(log.Path, file)
			switch id, ok := shardOfCopy(path); {
			case ok && !serves:
				log.Shard = id
				log.files = append(log.files, path)
			case ok && filepath.Ext(file) == ".cut":
				all = append(all, SetAside{dir, id, path, []string{path}})
			}
		}
		if log.files != nil {
			all = append(all, log)
		}
	}
	return all
}

// MayBeOnlyCopy reports whether something that is set aside has unreadable bytes, or a record at or above logStart that is neither in
// a log that is in service nor in the store. In a moved log, records that compaction has removed elsewhere do not count.
// A broker compares a cut file only with its own log, which may be compacted further than those of other replicas.
func (c *Census) MayBeOnlyCopy(a SetAside, logStart int64) bool {
	dirs := c.Dirs()
	if a.Kind() == ".cut" {
		dirs = []Dir{a.Dir}
	}
	served, verified := c.served(a.Shard, dirs), c.verified(a.Shard)
	givenUp := c.givenUp(a.Shard)
	onlyHere := func(own Append) bool {
		switch {
		case own.Header.RecordCount == 0 || own.End <= logStart || served[identify(own)]:
			return false
		case a.Kind() == ".moved":
			return !verified.overlaps(own.Range) || givenUp.overlaps(own.Range)
		}
		return true
	}
	return slices.ContainsFunc(a.files, func(path string) bool {
		return a.Dir.Disk.HasBadSector(path) || slices.ContainsFunc(c.InSegment(a.Dir.Disk.OnDevice(path), a.Shard), onlyHere)
	})
}

// appendID tells apart the appends that different histories have at an offset.
type appendID struct {
	Range
	epoch        int32
	maxTimestamp int64
}

func identify(a Append) appendID {
	return appendID{a.Range, a.Header.LeaderEpoch, a.Header.MaxTimestamp}
}

func (c *Census) served(id model.ShardID, dirs []Dir) map[appendID]bool {
	all := map[appendID]bool{}
	for _, a := range c.inService(id, dirs) {
		all[identify(a)] = true
	}
	return all
}

func (c *Census) givenUp(id model.ShardID) (all ranges) {
	for _, a := range c.inService(id, c.Dirs()) {
		if a.Header.Lost() {
			all = append(all, a.Range)
		}
	}
	return all
}

// inService returns the intact appends of a shard's objects and of its replicas in dirs.
func (c *Census) inService(id model.ShardID, dirs []Dir) (all []Append) {
	for _, dir := range dirs {
		all = append(all, c.inReplica(dir, id)...)
	}
	return append(all, c.InStore(id)...)
}

// inReplica returns the intact appends of a replica, without those that a truncation has left behind.
func (c *Census) inReplica(dir Dir, id model.ShardID) (log []Append) {
	shard := filepath.Join(dir.Path, id.String())
	for _, name := range dir.Disk.Names(shard) {
		var header ondisk.SegmentHeader
		file := dir.Disk.OnDevice(filepath.Join(shard, name))
		if _, _, ok := ondisk.ParseSegmentName(name); ok && header.Parse(file) == nil {
			log = slices.DeleteFunc(log, func(a Append) bool { return a.End > header.BaseOffset })
			log = append(log, c.InSegment(file, id)...)
		}
	}
	return log
}

// InStore returns the intact appends of all objects of a shard.
func (c *Census) InStore(id model.ShardID) (all []Append) {
	if c.Store == nil {
		return nil
	}
	for o := range c.Store.List(context.Background(), "", "") {
		if strings.Contains(o.Name, tierformat.Prefix(id)) {
			all = append(all, c.inObject(o, id)...)
		}
	}
	return all
}
