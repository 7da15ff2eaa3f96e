package objstoretest

import (
	"bytes"
	"crypto/md5"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"millrace/internal/sys"
	"millrace/objstore"
)

// pageObjects is small, so that listings have several pages.
const pageObjects = 100

// server answers the four requests of objstore.S3 from another store. It checks no signature.
type server struct {
	store objstore.Store
	read  func(name string) ([]byte, error)
	etags *sync.Map // by objstore.Object, for a store that has none
}

// newServer returns a server for an empty store.
func newServer(t testing.TB) server {
	if sys.Simulated {
		m := &memory{objects: map[string]storedObject{}}
		return server{store: m, read: m.read}
	}
	dir := t.TempDir()
	read := func(name string) ([]byte, error) { return os.ReadFile(filepath.Join(dir, name)) }
	return server{store: objstore.Dir(dir), read: read, etags: new(sync.Map)}
}

func etagOf(data []byte) string { return fmt.Sprintf(`"%x"`, md5.Sum(data)) }

// etag returns the ETag of a listed object.
func (s server) etag(o objstore.Object) string {
	if o.ETag != "" {
		return o.ETag
	}
	etag, known := s.etags.Load(o)
	if !known {
		data, _ := s.read(o.Name) // An object that was deleted meanwhile may have any ETag.
		etag = etagOf(data)
		s.etags.Store(o, etag)
	}
	return etag.(string)
}

func (s server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	bucket, name, _ := strings.Cut(r.URL.Path[1:], "/")
	var err error
	switch {
	case bucket != BucketName:
		Refuse(w, http.StatusNotFound, "NoSuchBucket")
	case !strings.Contains(r.Header.Get("Authorization"), "="+KeyID+"/"):
		Refuse(w, http.StatusForbidden, "InvalidAccessKeyId")
	case r.Method == http.MethodPut:
		body, _ := io.ReadAll(r.Body) // it is in memory
		err = objstore.PutBytes(r.Context(), s.store, name, body)
		if err == nil {
			w.Header().Set("ETag", etagOf(body))
		}
	case r.Method == http.MethodDelete:
		err = s.store.Delete(r.Context(), name)
		if err == nil {
			w.WriteHeader(http.StatusNoContent)
		}
	case name == "":
		err = s.list(w, r)
	default:
		data, err := s.read(name)
		if err != nil {
			Refuse(w, http.StatusNotFound, "NoSuchKey")
			return
		}
		http.ServeContent(w, r, "", time.Now(), bytes.NewReader(data))
	}
	if err != nil {
		Refuse(w, http.StatusInternalServerError, "InternalError")
	}
}

func (s server) list(w http.ResponseWriter, r *http.Request) error {
	type entry struct {
		Key          string
		Size         int64
		LastModified time.Time
		ETag         string
	}
	var page struct {
		XMLName               xml.Name `xml:"ListBucketResult"`
		Contents              []entry
		IsTruncated           bool
		NextContinuationToken string
	}
	query := r.URL.Query()
	for o, err := range s.store.List(r.Context(), query.Get("prefix"), max(query.Get("start-after"), query.Get("continuation-token"))) {
		if err != nil {
			return err
		}
		page.IsTruncated = len(page.Contents) == pageObjects
		if page.IsTruncated {
			break
		}
		page.Contents, page.NextContinuationToken = append(page.Contents, entry{o.Name, o.Size, o.Modified, s.etag(o)}), o.Name
	}
	return xml.NewEncoder(w).Encode(page)
}

// Refuse writes an S3 error response.
func Refuse(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
}
