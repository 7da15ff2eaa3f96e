package objstoretest

import (
	"crypto/md5"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"millrace/objstore"
)

// pageObjects is small, so that listings have several pages.
const pageObjects = 100

// dirServer answers the four requests of objstore.S3 from a directory. It checks no signature.
type dirServer struct{ dir objstore.Dir }

func (s dirServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	bucket, name, _ := strings.Cut(r.URL.Path[1:], "/")
	var err error
	switch {
	case bucket != BucketName:
		Refuse(w, http.StatusNotFound, "NoSuchBucket")
	case !strings.Contains(r.Header.Get("Authorization"), "="+KeyID+"/"):
		Refuse(w, http.StatusForbidden, "InvalidAccessKeyId")
	case r.Method == http.MethodPut:
		body, _ := io.ReadAll(r.Body) // it is in memory
		err = objstore.PutBytes(r.Context(), s.dir, name, body)
		if err == nil {
			w.Header().Set("ETag", fmt.Sprintf(`"%x"`, md5.Sum(body)))
		}
	case r.Method == http.MethodDelete:
		err = s.dir.Delete(r.Context(), name)
		if err == nil {
			w.WriteHeader(http.StatusNoContent)
		}
	case name == "":
		err = s.list(w, r)
	default:
		f, err := os.Open(filepath.Join(string(s.dir), name))
		if err != nil {
			Refuse(w, http.StatusNotFound, "NoSuchKey")
			return
		}
		defer f.Close()
		http.ServeContent(w, r, "", time.Now(), f)
	}
	if err != nil {
		Refuse(w, http.StatusInternalServerError, "InternalError")
	}
}

func (s dirServer) list(w http.ResponseWriter, r *http.Request) error {
	type entry struct {
		Key          string
		Size         int64
		LastModified time.Time
	}
	var page struct {
		XMLName               xml.Name `xml:"ListBucketResult"`
		Contents              []entry
		IsTruncated           bool
		NextContinuationToken string
	}
	query := r.URL.Query()
	for o, err := range s.dir.List(r.Context(), query.Get("prefix"), max(query.Get("start-after"), query.Get("continuation-token"))) {
		if err != nil {
			return err
		}
		page.IsTruncated = len(page.Contents) == pageObjects
		if page.IsTruncated {
			break
		}
		page.Contents, page.NextContinuationToken = append(page.Contents, entry{o.Name, o.Size, o.Modified}), o.Name
	}
	return xml.NewEncoder(w).Encode(page)
}

// Refuse writes an S3 error response.
func Refuse(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
}
