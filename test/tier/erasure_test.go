package tier

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

// secret is the value of the key "erased".
var secret = []byte("a name and an address")

func keyed(key string, value []byte) bt.Record {
	return bt.Record{Key: []byte(key), Value: value, Timestamp: bt.Now()}
}

// startErasing returns a compacted topic whose secret is uploaded.
func startErasing(t *testing.T, pairs ...string) *fixture {
	bt.Long(t)
	f := start(t, objstoretest.NewS3, "log.cleaner.backoff.ms=50", "millrace.tier.compression=none").
		with(1, append([]string{"cleanup.policy=compact", "delete.retention.ms=1"}, pairs...)...)
	f.conn.MustProduce(f.topic, 0, bt.NewBatch(keyed("erased", secret), keyed("kept", []byte("1"))))
	f.awaitUploaded()
	bt.Want(t, "the store has the value", f.storeHasSecret(), true)
	return f
}

// erase writes the tombstone, and waits until compaction by the dirty ratio has removed both it and the secret.
func (f *fixture) erase() {
	f.Helper()
	f.mustAlter("segment.ms=1", "min.cleanable.dirty.ratio=0")
	f.conn.MustProduce(f.topic, 0, bt.NewBatch(keyed("erased", nil)))
	// Each tick creates a segment and an object. The ticks slow down, or a compaction on a busy host would never catch up with
	// them.
	pause, next := 10*time.Millisecond, time.Now()
	f.await("the key is compacted away", func() bool {
		if time.Now().After(next) {
			f.conn.MustProduce(f.topic, 0, bt.NewBatch(keyed("ticks", []byte("on"))))
			pause, next = min(2*pause, 5*time.Second), time.Now().Add(pause)
		}
		return !slices.ContainsFunc(f.read(0, 0), func(r bt.Record) bool { return string(r.Key) == "erased" })
	})
	f.awaitUploaded()
}

func (f *fixture) storeHasSecret() bool {
	return slices.ContainsFunc(f.objects(), func(o object) bool { return bytes.Contains(o.data, secret) })
}

func TestO63RemovedValueLeavesTheStoreByMaxCompactionLag(t *testing.T) {
	f := startErasing(t, "max.compaction.lag.ms=500")
	f.conn.MustProduce(f.topic, 0, bt.NewBatch(keyed("erased", nil)))
	f.await("the value has left the store", func() bool { return !f.storeHasSecret() })
	f.restore()
	bt.Want(t, "keys", len(f.lastValues()), 1)
	bt.Want(t, "the other value", f.lastValues()["kept"], "1")
}

func TestO63ValueThatWasRemovedBeforeAStartLeavesTheStore(t *testing.T) {
	f := startErasing(t, "max.compaction.lag.ms=3600000")
	f.erase()
	bt.Want(t, "no renewal before it is due", f.storeHasSecret(), true)
	f.restart(f.broker.Stop) // which forgets when it is due
	f.await("the value has left the store", func() bool { return !f.storeHasSecret() })
}
