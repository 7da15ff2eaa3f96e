package engine

import (
	"path/filepath"
	"time"

	"millrace/diskio"
	"millrace/engine/diskdelay"
	"millrace/engine/ondisk"
)

// Delay is how long the oldest work of a store that a client may wait for has taken so far.
type Delay = diskdelay.Delay

// DelayMeter measures a store's Delay by sampling, so that appends pay nothing for it. It is not safe for concurrent use.
type DelayMeter struct {
	store  *Store
	meter  *diskdelay.Meter[*Shard]
	shards []*Shard // scratch space
}

// NewDelayMeter returns the meter of a store, which can have only one.
func NewDelayMeter(s *Store) *DelayMeter {
	return &DelayMeter{store: s, meter: diskdelay.NewMeter[*Shard](&s.coldReads)}
}

// Measure takes a sample. It does not wait for the disk.
func (m *DelayMeter) Measure(now time.Time) Delay {
	metrics := m.store.metrics
	m.meter.Begin(now, metrics.AppendBytes.Load())
	if metrics.GatheredBytes.Load() != 0 {
		m.shards = m.store.appendAll(m.shards[:0])
		for _, sh := range m.shards {
			m.meter.Note(sh, sh.NextOffset(), sh.logEnd.Load())
		}
		clear(m.shards)
	}
	return m.meter.End()
}

// load is Mapping.Load for a read that a client waits for. Each piece counts as a read of its own, so that a long one that moves
// on is no stall.
func (s *Store) load(m diskio.Mapping, from, to int64) error {
	return s.io.EachPiece(m, from, to, func(from, to int64) error {
		read := s.coldReads.Begin()
		defer s.coldReads.End(read, to-from)
		return s.io.LoadPiece(m, from, to, m.Load)
	})
}

// Traffic returns the bytes that the store has loaded and appended. It does not block.
func (s *Store) Traffic() diskio.Traffic {
	return diskio.Traffic{ReadBytes: s.coldReads.Bytes(), WrittenBytes: s.metrics.AppendBytes.Load()}
}

// DeviceTraffic returns what the directory's block device has transferred, if it has one. Only that shows the progress of a long
// fsync, or of the writeback for which an append waits. It does not wait for the device.
func (s *Store) DeviceTraffic() (t diskio.Traffic, ok bool) { return diskio.DeviceTraffic(s.place) }

// ReadsInProgress returns how many reads wait for the disk.
func (s *Store) ReadsInProgress() int { return s.coldReads.Running() }

// Probe writes a byte and fsyncs it, to show whether an idle disk responds. It blocks.
func (s *Store) Probe() error {
	if err := s.Failed(); err != nil {
		return err
	}

	f, err := s.fs.Open(filepath.Join(s.opts.Dir, ondisk.LockName)) // Its content means nothing.
	if err != nil {
		return err
	}
	defer f.Close()

	if _, err := f.WriteAt([]byte{'\n'}, 0); err != nil {
		return err
	}
	return f.Sync()
}
