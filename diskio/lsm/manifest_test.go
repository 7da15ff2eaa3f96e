package lsm

import (
	"bytes"
	"io"
	"log/slog"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// In a history w commits the next key, f flushes, and r reopens the store.
var histories = []string{"w", "wrw", "wrwr", "wrwrw", "wfwfwfw", "wrwfwfwrwfw"}

func TestDamagedManifestLeavesNoHole(t *testing.T) {
	for _, history := range histories {
		disk, path, manifest := play(t, history)
		for at := 0; at < len(manifest); at += 3 {
			flipped := bytes.Clone(manifest)
			flipped[at] ^= 1 << (at % 8)
			zeroed := append(manifest[:at:at], make([]byte, len(manifest)-at)...)
			for kind, content := range map[string][]byte{"flipped": flipped, "zeroed": zeroed} {
				keys, err := keysWith(t, disk, path, content)
				if n := len(keys); err == nil && n > 0 && int(keys[n-1]) != n-1 {
					t.Errorf("%s, %s at byte %d: the store has the keys %v", history, kind, at, keys)
				}
			}
		}
	}
}

func TestTornManifestIsNoDamage(t *testing.T) {
	for _, history := range histories {
		disk, path, manifest := play(t, history)
		for _, tail := range [][]byte{nil, manifest[:3], manifest[:20], make([]byte, 50)} {
			keys, err := keysWith(t, disk, path, append(bytes.Clone(manifest), tail...))
			if err != nil || len(keys) != strings.Count(history, "w") {
				t.Errorf("%s with the tail %x: keys %v, %v", history, tail, keys, err)
			}
		}
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func openOn(disk vfs.FS) (DB, error) {
	return Open("store", Options{
		Fence:      NewFence(disk, slog.New(slog.DiscardHandler), "a store", func(error) {}),
		CacheBytes: 1 << 20, MemTableBytes: 32 << 10,
		OnDamage: func(pebble.DataCorruptionInfo) {}, OnCompactionError: func(error) {},
	})
}

// play returns the disk after a history, with the path and the content of its manifest.
func play(t *testing.T, history string) (disk vfs.FS, path string, manifest []byte) {
	disk = vfs.NewMem()
	db, err := openOn(disk)
	check(t, err)
	for i, step := range history {
		switch step {
		case 'w':
			b := db.NewBatch()
			check(t, b.Set([]byte{byte(strings.Count(history[:i], "w"))}, nil, nil))
			err = db.Commit(b, true)
		case 'f':
			err = db.Flush()
		case 'r':
			check(t, db.Close())
			db, err = openOn(disk)
		}
		check(t, err)
	}
	check(t, db.Close())
	desc, err := pebble.Peek("store", disk)
	check(t, err)
	f, err := disk.Open(desc.ManifestFilename)
	check(t, err)
	defer f.Close()
	manifest, err = io.ReadAll(f)
	check(t, err)
	return disk, desc.ManifestFilename, manifest
}

// keysWith opens a copy of the disk that has another manifest.
func keysWith(t *testing.T, disk vfs.FS, path string, manifest []byte) (keys []byte, err error) {
	clone := vfs.NewMem()
	_, err = vfs.Clone(disk, clone, "store", "store")
	check(t, err)
	f, err := clone.Create(path, vfs.WriteCategoryUnspecified)
	check(t, err)
	_, err = f.Write(bytes.Clone(manifest))
	check(t, err)
	check(t, f.Close())
	db, err := openOn(clone)
	if err != nil {
		return nil, err
	}
	defer db.Close()
	keys = keysOf(t, db)
	b := db.NewBatch()
	check(t, b.Delete([]byte("absent"), nil))
	check(t, db.Commit(b, true))
	if later := keysOf(t, db); !bytes.Equal(keys, later) {
		t.Errorf("an unrelated commit has changed the keys from %v to %v", keys, later)
	}
	return keys, nil
}

func keysOf(t *testing.T, db DB) (keys []byte) {
	it, err := db.Range(nil, nil)
	check(t, err)
	for ok := it.First(); ok; ok = it.Next() {
		keys = append(keys, it.Key()...)
	}
	check(t, it.Close())
	return keys
}
