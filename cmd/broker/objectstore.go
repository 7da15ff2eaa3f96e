package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"millrace/cmd/offline"
	"millrace/diskio"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/node/backup"
	"millrace/objstore"
)

// TierDirName is the subdirectory of a data directory that serves as the object store if no URL is set.
const TierDirName = "tier"

// staleName is the file beside the cluster state that marks it as older than its object store.
const staleName = "store.stale"

// OpenStore returns the object store that t.URL names and a function that closes its connections. It sends no request.
func OpenStore(t config.Tier, environ []string) (store objstore.Store, closeStore func(), err error) {
	if t.Bucket == "" {
		return objstore.Intercept(objstore.Dir(t.Dir), requireMount(t.Dir)), func() {}, nil
	}
	bucket, err := objstore.NewS3(s3Options(t, environ))
	if err != nil {
		return nil, nil, fmt.Errorf("object store %s: %w", t.URL, err)
	}
	return objstore.Sub(bucket, t.Prefix), bucket.Close, nil
}

// requireMount fails requests to a directory store whose file system is not mounted. The bare mount point would accept uploads
// that the next mount hides, and would report every object as missing. A cluster writes its owner object first, so a mounted
// store always has that object or a backup of the state.
func requireMount(dir string) objstore.Interceptor {
	return func(_ context.Context, r objstore.Request, send func() error) error {
		clusterID, rest, _ := strings.Cut(r.Name, "/")
		// A restore finds the clusters by listing the states of every directory.
		if !strings.HasPrefix(rest, "topics/") && (!strings.HasPrefix(rest, "state/") || r.Op == objstore.OpList) {
			return send()
		}
		mounted := func() error {
			for _, mark := range []string{"owner", "state"} {
				// Any other error is left to the request, which will run into it too.
				if _, err := os.Stat(filepath.Join(dir, clusterID, mark)); !errors.Is(err, fs.ErrNotExist) {
					return nil
				}
			}
			return objstore.MaybeEmptied(fmt.Errorf("%s file://%s: %w: the cluster's owner object is not there, nor a backup of its state; "+
				"mount %s, or correct %s", r.Op, filepath.Join(dir, r.Name), objstore.ErrUnavailable, dir, config.TierURL))
		}
		if err := mounted(); err != nil {
			return err
		}
		err := send()
		return cmp.Or(mounted(), err)
	}
}

// s3Options takes the options that the settings leave unset from the standard AWS environment variables.
func s3Options(t config.Tier, environ []string) objstore.S3Options {
	aws := map[string]string{}
	for _, pair := range environ {
		if rest, ok := strings.CutPrefix(pair, "AWS_"); ok {
			name, value, _ := strings.Cut(rest, "=")
			aws[name] = strings.TrimSpace(value)
		}
	}
	o := objstore.S3Options{Bucket: t.Bucket, CAFile: t.CA, Proxy: http.ProxyFromEnvironment,
		Addressing: objstore.Addressing(t.Addressing), Encryption: objstore.Encryption(t.Encryption), KMSKeyID: t.KMSKeyID,
		Endpoint: cmp.Or(t.Endpoint, aws["ENDPOINT_URL_S3"], aws["ENDPOINT_URL"], "https://s3.amazonaws.com"),
		Region:   cmp.Or(t.Region, aws["REGION"], aws["DEFAULT_REGION"], "us-east-1")}
	switch t.Credentials {
	case "":
		o.Key = objstore.Key{ID: aws["ACCESS_KEY_ID"], Secret: aws["SECRET_ACCESS_KEY"], SessionToken: aws["SESSION_TOKEN"]}
	case config.InstanceCredentials:
		o.Instance = true
	default:
		o.KeyFile = t.Credentials
	}
	return o
}

// objectStore holds the broker's connection to its object store. It is the zero value without tiered storage.
type objectStore struct {
	bucket *backup.Bucket
	close  func()
}

// openObjectStore must run after the Raft group is open, because it needs the cluster ID.
func (b *Broker) openObjectStore() error {
	b.ignoreLocalStore()
	t := b.config.Tier
	if !t.Enabled {
		if backup.HoldsRecords(b.machine.Image()) {
			return fmt.Errorf("topics have records in an object store, and these settings name none: set %s as before or, "+
				"if the store is in the data directory, remote.log.storage.system.enable=true", config.TierURL)
		}
		return nil
	}
	store, closeStore, err := b.openOwnStore(t)
	if err != nil {
		return err
	}
	b.objects = objectStore{close: closeStore, bucket: backup.New(backup.Options{Store: store, Raft: b.meta,
		Cluster:    cluster.NewClient(b.meta, offline.ClusterMachine, b.machine),
		Protection: sharedProtection(b.config), Decode: offline.BackedUpImage,
		StaleFile: filepath.Join(filepath.Dir(b.dirs.StateDir()), staleName), Logger: b.log})}
	return nil
}

// ignoreLocalStore turns off the store in the data directory of a member that was started without --cluster, since the other nodes
// cannot reach it. A store that already has records stays in use, because the node could not start without it.
func (b *Broker) ignoreLocalStore() {
	local := b.config.Tier.Enabled && b.config.Tier.URL == ""
	if local && b.config.Cluster.Enabled && !backup.HoldsRecords(b.machine.Image()) {
		member := *b.config
		member.Tier.Enabled = false
		b.config = &member
	}
}

// openOwnStore is OpenStore, with TierDirName as the default.
func (b *Broker) openOwnStore(t config.Tier) (store objstore.Store, closeStore func(), err error) {
	if t.URL != "" {
		return OpenStore(t, b.program.Environ)
	}

	dir, cause := b.dirs.Subdirectory(TierDirName)
	if cause != nil { // A new store elsewhere would hide this one once its disk is back.
		refuse := func(context.Context, objstore.Request, func() error) error {
			return objstore.MaybeEmptied(fmt.Errorf("file://%s: %w: %v", dir, objstore.ErrUnavailable, cause))
		}
		return objstore.Intercept(objstore.Dir(dir), refuse), func() {}, nil
	}
	if err := diskio.MakeHostDir(dir); err != nil {
		return nil, nil, err
	}
	t.Dir = dir
	return OpenStore(t, nil)
}

// startBackup runs once the broker serves, so that settings that fail to start are not backed up.
func (b *Broker) startBackup() {
	bucket, seen := b.objects.bucket, b.machine.Image()
	if bucket == nil {
		return
	}
	b.machine.OnChange(func(d cluster.Delta) {
		if d.Image.Store != seen.Store || d.BrokerConfigs {
			bucket.Wake()
		}
		seen = d.Image
	})
	if b.machine.Image().Store.Drill {
		b.log.Warn("this is a drill: nothing is written to the object store, and nothing is evicted")
	}
	bucket.Start(func() time.Duration { return b.node.Settings().Tiering().UploadInterval })
}
