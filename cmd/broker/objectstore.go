package broker

import (
	"cmp"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/node/backup"
	"millrace/objstore"
)

// TierDirName is the default store, beside the cluster state.
const TierDirName = "tier"

// OpenStore returns the store that t.URL names, and what ends its connections. It sends no request.
func OpenStore(t config.Tier, environ []string) (store objstore.Store, closeStore func(), err error) {
	if t.Bucket == "" {
		return objstore.Dir(t.Dir), func() {}, nil
	}
	bucket, err := objstore.NewS3(s3Options(t, environ))
	if err != nil {
		return nil, nil, fmt.Errorf("object store %s: %w", t.URL, err)
	}
	return objstore.Sub(bucket, t.Prefix), bucket.Close, nil
}

// s3Options fills what the settings leave open from the variables that AWS's tools read.
func s3Options(t config.Tier, environ []string) objstore.S3Options {
	aws := map[string]string{}
	for _, pair := range environ {
		if rest, ok := strings.CutPrefix(pair, "AWS_"); ok {
			name, value, _ := strings.Cut(rest, "=")
			aws[name] = strings.TrimSpace(value)
		}
	}
	o := objstore.S3Options{Bucket: t.Bucket, CAFile: t.CA, Proxy: http.ProxyFromEnvironment,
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

// objectStore is the broker's use of its store. It is zero without tiered storage.
type objectStore struct {
	bucket *backup.Bucket
	close  func()
}

// openObjectStore needs the cluster's id.
func (b *Broker) openObjectStore() error {
	t := b.config.Tier
	if !t.Enabled {
		if backup.HoldsRecords(b.machine.Image()) {
			return fmt.Errorf("topics have records in an object store, and these settings name none: set %s as before or, "+
				"if the store is in the data directory, remote.log.storage.system.enable=true", config.TierURL)
		}
		return nil
	}
	if t.URL == "" {
		t.Dir = filepath.Join(filepath.Dir(b.dirs.StateDir()), TierDirName)
		if err := os.MkdirAll(t.Dir, 0o750); err != nil {
			return err
		}
	}
	store, closeStore, err := OpenStore(t, b.program.Environ)
	if err != nil {
		return err
	}
	b.objects = objectStore{close: closeStore, bucket: backup.New(backup.Options{Store: store, Raft: b.meta,
		Cluster: cluster.NewClient(b.meta, clusterMachine, b.machine), Protection: sharedProtection(b.config), Logger: b.log})}
	return nil
}

// startBackup runs once the broker serves, so that settings that fail to start are not backed up.
func (b *Broker) startBackup() {
	bucket, seen := b.objects.bucket, b.machine.Image()
	if bucket == nil {
		return
	}
	b.machine.OnChange(func(d cluster.Delta) {
		if d.Image.Store != seen.Store || d.Image.Level != seen.Level || d.BrokerConfigs {
			bucket.Wake()
		}
		seen = d.Image
	})
	if b.machine.Image().Store.Drill {
		b.log.Warn("this is a drill: nothing is written to the object store, and nothing is evicted")
	}
	bucket.Start(func() time.Duration { return b.node.Settings().Tiering().UploadInterval })
}
