package schemas

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"
)

const (
	fetchTimeout   = 5 * time.Second  // for a schema with all its references
	retryPause     = 10 * time.Second // How long a failure is cached.
	schemaBytesMax = 1 << 20          // of a schema with all its references
	referencesMax  = 256
	cacheBytesMax  = 4 << 20 // of the schemas' texts
	entryBytes     = 2 << 10 // The overhead charged for each cache entry.
)

// errUnreachable is a failure of the registry itself, which affects all schemas.
var errUnreachable = errors.New("the schema registry does not answer")

// Registry is a client of a schema registry. It is safe for concurrent use. Its only goroutine is a fetch, which ends
// within fetchTimeout.
type Registry struct {
	address  string
	userInfo string
	client   http.Client
	loading  chan struct{} // held while a schema is fetched and compiled

	mu          sync.Mutex
	cache       map[int32]*schema
	cachedBytes int
	outage      *schema // the last errUnreachable
}

// schema is an entry of the cache. It never changes.
type schema struct {
	format  string
	decode  decoder
	err     error
	expires time.Time // When a cached error expires.
	bytes   int
}

func (s *schema) valid() bool { return s != nil && (s.err == nil || time.Now().Before(s.expires)) }

// New returns a client for the registry at an http or https address, or nil if address is empty. userInfo is USER:PASSWORD for
// basic authentication, or empty.
func New(address, userInfo string) *Registry {
	if address == "" {
		return nil
	}
	return &Registry{
		address:  strings.TrimRight(address, "/"),
		userInfo: userInfo,
		loading:  make(chan struct{}, 1),
		cache:    map[int32]*schema{},
		client: http.Client{
			Transport:     &http.Transport{DisableKeepAlives: true, MaxResponseHeaderBytes: 64 << 10},
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	}
}

func (r *Registry) schema(ctx context.Context, id int32) *schema {
	if err := context.Cause(ctx); err != nil {
		return &schema{err: err}
	}
	if s := r.cached(id); s != nil {
		return s
	}
	select {
	case r.loading <- struct{}{}:
	case <-ctx.Done():
		return &schema{err: context.Cause(ctx)}
	}
	// The fetch continues if the caller gives up, so that the next caller finds the schema or learns of the outage.
	loaded := make(chan *schema, 1)
	go func() {
		defer func() { <-r.loading }()
		s := r.cached(id)
		if s == nil {
			s = r.load(context.WithoutCancel(ctx), id)
			r.remember(id, s)
		}
		loaded <- s
	}()
	select {
	case s := <-loaded:
		return s
	case <-ctx.Done():
		return &schema{err: context.Cause(ctx)}
	}
}

func (r *Registry) cached(id int32) *schema {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s := r.cache[id]; s.valid() {
		return s
	}
	if r.outage.valid() {
		return r.outage
	}
	return nil
}

func (r *Registry) remember(id int32, s *schema) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s.expires = time.Now().Add(retryPause)
	if errors.Is(s.err, errUnreachable) {
		r.outage = s
		return
	}
	r.forgetLocked(id)
	for other := range r.cache { // in random order
		if r.cachedBytes+s.bytes <= cacheBytesMax {
			break
		}
		r.forgetLocked(other)
	}
	r.cache[id], r.cachedBytes = s, r.cachedBytes+s.bytes
}

func (r *Registry) forgetLocked(id int32) {
	if s := r.cache[id]; s != nil {
		r.cachedBytes -= s.bytes
		delete(r.cache, id)
	}
}

func (r *Registry) load(ctx context.Context, id int32) *schema {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	c := collection{registry: r, seen: map[string]bool{}}
	format, err := c.collect(ctx, "", fmt.Sprintf("/schemas/ids/%d", id))
	if err != nil {
		return &schema{err: err, bytes: entryBytes}
	}
	s := &schema{format: fmt.Sprintf("%.20s", format), bytes: entryBytes + c.bytes}
	s.decode, err = guarded(func() (decoder, error) { return compile(ctx, format, c.sources) })
	if err != nil {
		s.err = fmt.Errorf("the schema cannot be used: %w", err)
	}
	return s
}

// source is the text of a schema, with the name by which another refers to it.
type source struct{ name, text string }

// collection gathers a schema and the schemas that it references, each after its own references.
type collection struct {
	registry *Registry
	seen     map[string]bool
	sources  []source
	bytes    int
}

func (c *collection) collect(ctx context.Context, name, path string) (format string, err error) {
	doc, err := c.registry.get(ctx, path)
	if err != nil {
		return "", err
	}
	c.bytes += len(name) + len(doc.Schema)
	if c.bytes > schemaBytesMax {
		return "", errSchemaSize
	}
	if doc.SchemaType == JSON { // JSON values need no schema to be decoded
		return JSON, nil
	}
	for _, ref := range doc.References {
		if c.seen[ref.Name] {
			continue
		}
		c.seen[ref.Name] = true
		if len(c.seen) > referencesMax {
			return "", fmt.Errorf("the schema has more than %d references", referencesMax)
		}
		path := fmt.Sprintf("/subjects/%s/versions/%d?deleted=true", url.PathEscape(ref.Subject), ref.Version)
		if _, err := c.collect(ctx, ref.Name, path); err != nil {
			return "", err
		}
	}
	c.sources = append(c.sources, source{name, doc.Schema})
	return cmp.Or(doc.SchemaType, Avro), nil
}

var errSchemaSize = fmt.Errorf("the schema with its references is larger than %d MiB", schemaBytesMax>>20)

// document is a registry's response.
type document struct {
	Schema     string
	SchemaType string
	References []struct {
		Name, Subject string
		Version       int32
	}
}

// get fetches one document. Users see its errors, so they never quote the response: a proxy's error page may repeat the
// credentials.
func (r *Registry) get(ctx context.Context, path string) (doc document, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, r.address+path, nil)
	if err != nil {
		return doc, errors.New("the schema registry's address is not a URL")
	}
	request.Header.Set("Accept", "application/vnd.schemaregistry.v1+json, application/json")
	if user, password, ok := strings.Cut(r.userInfo, ":"); ok {
		request.SetBasicAuth(user, password)
	}
	response, err := r.client.Do(request)
	if err != nil {
		return doc, fmt.Errorf("%w: %.200s", errUnreachable, cmp.Or(errors.Unwrap(err), err).Error())
	}
	defer response.Body.Close()
	if code := response.StatusCode; code != http.StatusOK {
		return doc, fmt.Errorf("the schema registry answers %d %s to %.200s", code, http.StatusText(code), path)
	}
	const answerBytesMax = 2 * schemaBytesMax // quotes are escaped
	body, err := io.ReadAll(io.LimitReader(response.Body, answerBytesMax+1))
	switch {
	case err != nil:
		return doc, fmt.Errorf("%w in full", errUnreachable)
	case len(body) > answerBytesMax:
		return doc, errSchemaSize
	case json.Unmarshal(body, &doc) != nil || doc.Schema == "":
		return doc, fmt.Errorf("the schema registry's answer to %.200s is not a schema", path)
	}
	return doc, nil
}
