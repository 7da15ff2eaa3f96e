package broker

import (
	"cmp"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"millrace/meta/config"
	"millrace/objstore"
)

// tierDirName is the default store, beside the cluster state.
const tierDirName = "tier"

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

// objectStore is the broker's use of its store.
type objectStore struct {
	store objstore.Store // below the cluster's id; nil without tiered storage
	close func()
}

// openObjectStore needs the cluster's id.
func (b *Broker) openObjectStore() error {
	t := b.config.Tier
	if !t.Enabled {
		return nil
	}
	if t.URL == "" {
		t.Dir = filepath.Join(filepath.Dir(b.dirs.StateDir()), tierDirName)
		if err := os.MkdirAll(t.Dir, 0o750); err != nil {
			return err
		}
	}
	store, closeStore, err := OpenStore(t, b.program.Environ)
	if err == nil {
		b.objects = objectStore{objstore.Sub(store, b.meta.ClusterID()), closeStore}
	}
	return err
}

// Writable returns why this node must neither upload nor evict, nil if it may.
func (s *objectStore) Writable() error {
	if s.store == nil {
		return objstore.ErrFenced
	}
	return nil
}
