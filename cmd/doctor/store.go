package doctor

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/node/backup"
	"millrace/objstore"
)

const storeTimeout = 15 * time.Second

// Store checks the configured object store. It writes and deletes one small object, unless the data directory was restored as a
// drill. image is the cluster state in the data directories, or nil if they have none.
func Store(ctx context.Context, store objstore.Store, settings *config.Broker, image *cluster.Image) []Finding {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	f, began := Finding{Check: "object store", Level: OK, Found: settings.Tier.URL}, time.Now()
	var err error
	if image == nil || !image.Store.Drill {
		err = probe(ctx, store)
		f.Found += fmt.Sprintf(", PUT, GET, LIST and DELETE in %v", time.Since(began).Round(time.Millisecond))
	}
	var owners []uint64
	claimed := image != nil && image.Store.Epoch > 0
	if err == nil && claimed {
		owners, err = backup.Owners(ctx, objstore.Sub(store, image.ClusterID))
	}
	if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("%w: no answer within %v; check millrace.tier.endpoint and the firewall", err, storeTimeout)
	}
	if err != nil {
		f.Level, f.Found, f.Says = Serious, settings.Tier.URL, err.Error()
		return []Finding{f}
	}
	found := []Finding{f}
	if objstore.Versioned(store) {
		found = append(found, Finding{Check: "versions in the object store", Level: Note, Found: "the bucket is versioned",
			Says: "data freed by retention, compaction or topic deletion stays stored, readable and billed " +
				"until a lifecycle rule expires it",
			Repair: "give the bucket a lifecycle rule that expires noncurrent versions and removes expired delete markers"})
	}
	if claimed {
		found = append(found, owner(image, backup.Highest(owners)))
	}
	if where := sharedWith(settings.Tier.Dir, settings.DataDirs); where != "" {
		found = append(found, NoBackup(where))
	}
	return found
}

// probe tries PUT, GET, LIST and DELETE. It uses the root of the store, so that it leaves no directory behind.
func probe(ctx context.Context, store objstore.Store) (err error) {
	const prefix = "doctor-"
	name := prefix + rand.Text()
	content, read := []byte(name), make([]byte, len(name)-1)
	if err := objstore.PutBytes(ctx, store, name, content); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Delete(ctx, name)) }()
	if _, err := store.GetRange(ctx, name, 1, read); err != nil {
		return err
	}
	if string(read) != name[1:] {
		return errors.New("GET returned different bytes from those written")
	}
	for o, err := range store.List(ctx, "", name[:len(name)-1]) {
		if err != nil || o.Name == name {
			return err
		}
		if o.Name > name {
			break
		}
	}
	return errors.New("LIST lacks an object that was just written: the store must be strongly consistent")
}

func owner(image *cluster.Image, highest uint64) Finding {
	f := Finding{Check: "owner of the object store", Level: OK, Found: "this cluster"}
	switch err := backup.Judge(image, highest); {
	case errors.Is(err, backup.ErrDrill):
		f.Level, f.Found, f.Says = Note, "another cluster", err.Error()
	case err != nil:
		f.Level, f.Found, f.Says = Serious, "not this cluster", err.Error()
	}
	return f
}

// sharedWith describes how a directory store shares a disk with a data directory, or returns "" if it does not.
func sharedWith(store string, dataDirs []string) (where string) {
	var own, other unix.Stat_t
	store, err := filepath.EvalSymlinks(store)
	if err != nil || unix.Stat(store, &own) != nil || !filepath.IsAbs(store) {
		return ""
	}
	for _, dir := range dataDirs {
		path, existing, _ := locate(dir)
		if unix.Stat(existing, &other) != nil || other.Dev != own.Dev {
			continue
		}
		if path, err := filepath.EvalSymlinks(path); err == nil && strings.HasPrefix(store+"/", path+"/") {
			return "inside the data directory"
		}
		where = "on the data directory's file system"
	}
	return where
}

// NoBackup returns the finding for a store that would be lost together with the data directory. where describes its location.
func NoBackup(where string) Finding {
	return Finding{Check: "backup", Level: Warning, Found: "the object store is " + where,
		Says: "it saves space, but is no backup: it is lost with that disk",
		Repair: "stop the broker, copy the store's content to a bucket or to another machine's disk, and set " +
			config.TierURL + " to that"}
}
