package capacity

import (
	"context"
	"syscall"

	"millrace/engine"
	"millrace/internal/sys"
)

// statBlockBytes is the unit of a file's blocks in stat, on every file system.
const statBlockBytes = 512

// measureInherited finds what an earlier run has preallocated, which only the file systems know. It may wait for a disk.
func (s *Service) measureInherited(ctx context.Context) {
	ends := map[string]int64{}
	for _, store := range s.o.Dirs.Stores() {
		for _, path := range store.PreallocatedFiles() {
			if ctx.Err() != nil {
				return
			}
			info, err := sys.Stat(path)
			if err != nil {
				continue // The segment has just gone, or its disk has failed.
			}
			if stat, ok := info.Sys().(*syscall.Stat_t); ok {
				ends[path] = stat.Blocks * statBlockBytes
			}
		}
	}
	s.inherited.Store(&ends)
}

// preallocatedBytes returns what a log's files take beyond its records.
func (s *Service) preallocatedBytes(reader *engine.Reader) int64 {
	bytes := reader.PreallocatedBytes()
	if ends := s.inherited.Load(); ends != nil {
		path, written := reader.PreallocatedFile()
		bytes = max(bytes, (*ends)[path]-written)
	}
	return bytes
}
