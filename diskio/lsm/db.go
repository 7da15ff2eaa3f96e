package lsm

import (
	"cmp"
	"fmt"
	"io"
	"log/slog"
	"math"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// Format is Pebble's format major version for every store. Opening a store upgrades it to this version irreversibly, so Format
// must not be raised along with Pebble: the previous release could no longer open the data.
const Format = pebble.FormatValueSeparation

// Options hold the settings that differ between stores. Fence and the two callbacks are required.
type Options struct {
	Name     string // used as the message of Pebble's log lines
	Fence    *Fence
	FS       vfs.FS       // optional wrapper around Fence
	Lock     *pebble.Lock // the directory's lock, if the caller holds it
	ReadOnly bool

	CacheBytes    int64
	MemTableBytes uint64
	MemTablesMax  int // commits stall while this many memtables wait for a flush
	OpenFilesMax  int

	// OnDamage and OnCompactionError may be called from any goroutine. They are not called once the fence is frozen, because
	// Pebble then reports the discarded tables as missing.
	OnDamage          func(pebble.DataCorruptionInfo)
	OnCompactionError func(error)
}

// DB is a Pebble behind a fence. It leaves out Pebble's own writes, which report success when the fence discards them.
//
// It is an interface, like Batch and Iterator, because the compiler instantiates Pebble's generic types again in every package
// that can reach a pebble.DB through a field or a method. That takes seconds for each.
type DB interface {
	Get(key []byte) ([]byte, io.Closer, error)
	// Range returns an iterator over the keys in [lower, upper).
	Range(lower, upper []byte) (Iterator, error)
	NewBatch() Batch
	// Commit applies and closes a batch from NewBatch. With sync the batch is durable when Commit returns nil. After an error
	// the next start may or may not find it.
	Commit(b Batch, sync bool) error
	Flush() error
	// Close releases the store's goroutines and files, frozen or not, and returns the fence's failure if there is one. It does
	// not wait for disk space: what cannot be written is lost as in a crash.
	Close() error
}

// Batch is the part of pebble.Batch that the stores use.
type Batch interface {
	Set(key, value []byte, _ *pebble.WriteOptions) error
	SetDeferred(keyLen, valueLen int) *pebble.DeferredBatchOp
	Delete(key []byte, _ *pebble.WriteOptions) error
	DeleteRange(start, end []byte, _ *pebble.WriteOptions) error
	LogData(data []byte, _ *pebble.WriteOptions) error
	Len() int
	Close() error
}

// Iterator is the part of pebble.Iterator that the stores use.
type Iterator interface {
	First() bool
	Next() bool
	Key() []byte
	ValueAndErr() ([]byte, error)
	Error() error
	Close() error
}

type fencedDB struct {
	*pebble.DB
	fence *Fence
}

// Open opens or creates the store in dir.
func Open(dir string, o Options) (DB, error) {
	cache := pebble.NewCache(o.CacheBytes)
	defer cache.Unref()
	gate := newGate()
	options := &pebble.Options{
		FS:                          o.Fence,
		Lock:                        o.Lock,
		ReadOnly:                    o.ReadOnly,
		Cache:                       cache,
		MemTableSize:                o.MemTableBytes,
		MemTableStopWritesThreshold: o.MemTablesMax,
		MaxOpenFiles:                o.OpenFilesMax,
		L0StopWritesThreshold:       math.MaxInt, // a commit must not wait for a compaction that cannot succeed
		DisableTableStats:           true,        // Pebble would retry loading a damaged table's stats forever
		FormatMajorVersion:          Format,
		Logger:                      logger{o.Fence.log, o.Name},
		EventListener: &pebble.EventListener{
			DataCorruption: func(info pebble.DataCorruptionInfo) {
				if o.Fence.Failed() == nil {
					o.OnDamage(info)
				}
			},
			BackgroundError: func(err error) {
				gate.Rest()
				if o.Fence.Failed() == nil {
					o.OnCompactionError(err)
				}
			},
		},
	}
	if o.FS != nil {
		options.FS = o.FS
	}
	options.Experimental.CompactionScheduler = gate
	if err := checkManifest(dir, options); err != nil {
		return nil, cmp.Or(o.Fence.Failed(), err)
	}
	opened, err := openPebble(dir, options)
	if err != nil {
		return nil, cmp.Or(o.Fence.Failed(), err)
	}
	db := &fencedDB{DB: opened, fence: o.Fence}
	if o.Fence.Failed() != nil {
		return nil, db.Close()
	}
	if !o.ReadOnly {
		gate.Open()
	}
	return db, nil
}

// openPebble calls pebble.Open, and converts the panics that some damaged files cause into errors.
func openPebble(dir string, options *pebble.Options) (db *pebble.DB, err error) {
	defer func() {
		switch fault := recover().(type) {
		case nil:
		case error:
			err = fault
		default:
			err = fmt.Errorf("%v", fault)
		}
	}()
	return pebble.Open(dir, options)
}

func (db *fencedDB) Range(lower, upper []byte) (Iterator, error) {
	return db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
}

func (db *fencedDB) NewBatch() Batch { return db.DB.NewBatch() }

func (db *fencedDB) Commit(b Batch, sync bool) error {
	defer b.Close()
	if err := db.fence.Failed(); err != nil {
		return err
	}
	options := pebble.NoSync
	if sync {
		options = pebble.Sync
	}
	err := db.Apply(b.(*pebble.Batch), options)
	return cmp.Or(db.fence.Failed(), err)
}

func (db *fencedDB) Close() error {
	db.fence.GiveUp()
	err := db.DB.Close()
	return cmp.Or(db.fence.Failed(), err)
}

// logger passes Pebble's log lines to slog.
type logger struct {
	log  *slog.Logger
	name string
}

func (l logger) Infof(format string, args ...any) {
	l.log.Debug(l.name, "detail", fmt.Sprintf(format, args...))
}

func (l logger) Errorf(format string, args ...any) {
	l.log.Warn(l.name, "detail", fmt.Sprintf(format, args...))
}

// Fatalf reports a broken invariant of Pebble; write errors do not get past the fence.
func (l logger) Fatalf(format string, args ...any) {
	panic(l.name + ": " + fmt.Sprintf(format, args...))
}
