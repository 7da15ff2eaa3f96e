// Package schemastest is a schema registry on loopback, for tests.
package schemastest

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
)

// UserInfo is the login that the registry requires.
const UserInfo = "reader:a-registry-secret"

// Registry serves the schemas that were added, each by its id and as version 1 of its subject.
type Registry struct {
	URL      string
	Requests atomic.Int64

	last      atomic.Int32
	documents sync.Map // by path
}

// Start starts a registry that is closed when the test ends.
func Start(t testing.TB) *Registry {
	r := &Registry{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		r.Requests.Add(1)
		if user, password, _ := q.BasicAuth(); user+":"+password != UserInfo {
			http.Error(w, "refused "+user+":"+password, http.StatusUnauthorized)
		} else if doc, ok := r.documents.Load(q.URL.Path); ok {
			_ = json.NewEncoder(w).Encode(doc) // the client may stop reading
		} else {
			http.NotFound(w, q)
		}
	}))
	t.Cleanup(server.Close)
	r.URL = server.URL
	return r
}

// Add registers a schema that refers to other subjects by their names, and returns the header of its values.
func (r *Registry) Add(subject, format, schema string, references ...string) string {
	id, refs := r.last.Add(1), []any{}
	for _, name := range references {
		refs = append(refs, map[string]any{"name": name, "subject": name, "version": 1})
	}
	doc := map[string]any{"schema": schema, "references": refs}
	if format != "AVRO" { // the default, which registries leave out
		doc["schemaType"] = format
	}
	r.documents.Store(fmt.Sprint("/schemas/ids/", id), doc)
	r.documents.Store("/subjects/"+subject+"/versions/1", doc)
	return string(binary.BigEndian.AppendUint32([]byte{0}, uint32(id)))
}
