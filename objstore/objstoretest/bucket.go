package objstoretest

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"millrace/internal/sys"
	"millrace/objstore"
)

// The bucket and the key that every test server has.
const (
	BucketName = "millrace"
	KeyID      = "MILLRACETESTKEY"
	KeySecret  = "secret-for-tests-only"
)

// RealS3 returns the endpoint of the S3 server that `make test-s3` runs on loopback, or "".
func RealS3() string { return os.Getenv("MILLRACE_TEST_S3") }

// Bucket is an empty store for the brokers of one test.
type Bucket struct {
	Store objstore.Store // the store that URL names, without injected faults
	URL   string
	// Both are empty for a directory.
	Endpoint, Credentials string
	// BeforeRequest, if set, is called with each request that reaches the store. Set it before the brokers start.
	BeforeRequest func(objstore.Request)

	prefix   string
	upstream http.Handler

	mu       sync.Mutex
	noise    objstore.Interceptor
	faults   []objstore.Interceptor
	requests []objstore.Request
	onPut    []func(name string)
}

// NewBucket returns a directory store or, if a real S3 server is configured, the result of NewS3. Tests that need SetFault or
// Requests must call NewS3.
func NewBucket(t testing.TB) *Bucket {
	t.Helper()
	if RealS3() != "" {
		return NewS3(t)
	}
	dir := t.TempDir()
	return &Bucket{Store: objstore.Dir(dir), URL: "file://" + dir}
}

// NewS3 returns a bucket behind a proxy on loopback. Without a real server, the proxy is backed by a directory. With one, the
// proxy also delays and refuses some requests and drops some replies, until Calm is called. Call NewS3 before starting the
// brokers, so that cleanup stops them first.
func NewS3(t testing.TB) *Bucket {
	t.Helper()
	b := &Bucket{prefix: "test/" + rand.Text(), noise: Chain()}
	b.URL = "s3://" + BucketName + "/" + b.prefix
	if !sys.Simulated { // Simulated brokers have the key in their environment.
		b.Credentials = filepath.Join(t.TempDir(), "credentials")
		text := "aws_access_key_id=" + KeyID + "\naws_secret_access_key=" + KeySecret + "\n"
		if err := os.WriteFile(b.Credentials, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if RealS3() == "" {
		s := newServer(t)
		b.Store, b.upstream = objstore.Sub(s.store, b.prefix), s
	} else {
		target, err := url.Parse(RealS3())
		if err != nil || target.Hostname() != "127.0.0.1" {
			t.Fatal("MILLRACE_TEST_S3 must be http://127.0.0.1:PORT")
		}
		proxy, transport := httputil.NewSingleHostReverseProxy(target), &http.Transport{MaxIdleConnsPerHost: 64, DisableCompression: true}
		t.Cleanup(transport.CloseIdleConnections)
		proxy.Transport = transport
		b.Store, b.upstream = b.client(t, RealS3()), proxy
		b.noise = Chain(Sometimes(0.2, Delay(20*time.Millisecond)), Sometimes(0.02, Fail(objstore.ErrThrottled)),
			Only(Sometimes(0.03, LoseReply()), objstore.OpPut, objstore.OpDelete))
	}
	server := httptest.NewServer(b)
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	b.Endpoint = server.URL
	return b
}

// Client returns the bucket as a broker sees it, with the faults.
func (b *Bucket) Client(t testing.TB) objstore.Store { return b.client(t, b.Endpoint) }

func (b *Bucket) client(t testing.TB, endpoint string) objstore.Store {
	s, err := objstore.NewS3(objstore.S3Options{Endpoint: endpoint, Region: "us-east-1", Bucket: BucketName, KeyFile: b.Credentials})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return objstore.Sub(s, b.prefix)
}

// Settings returns a broker's settings for this bucket as KEY=VALUE, followed by more.
func (b *Bucket) Settings(more ...string) []string {
	all := []string{"millrace.tier.url=" + b.URL}
	if b.Endpoint != "" {
		all = append(all, "millrace.tier.endpoint="+b.Endpoint)
	}
	if b.Credentials != "" {
		all = append(all, "millrace.tier.credentials="+b.Credentials)
	}
	return append(all, more...)
}

// SettingsMap is Settings as a map.
func (b *Bucket) SettingsMap(more ...string) map[string]string {
	all := map[string]string{}
	for _, setting := range b.Settings(more...) {
		key, value, _ := strings.Cut(setting, "=")
		all[key] = value
	}
	return all
}

// SetFault replaces the faults injected into future requests; with no arguments it removes them. ErrThrottled is answered with
// 503, ErrDenied with 403 and ErrMissing with 404. Any other error, except that of Answer, closes the connection. A fault's
// context is canceled when the client disconnects, but the request can still be sent.
//
// The random faults pause while any is set, so that a test sees the error that it has chosen.
func (b *Bucket) SetFault(faults ...objstore.Interceptor) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.faults = faults
}

// OnPut adds a function that is called with the name of each object that the store has taken, before the broker gets the reply.
func (b *Bucket) OnPut(f func(name string)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.onPut = append(b.onPut, f)
}

// Calm turns off the random faults, leaving only those of SetFault.
func (b *Bucket) Calm() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.noise = Chain()
}

// Requests returns the requests that have reached the store so far, with names relative to Store.
func (b *Bucket) Requests() []objstore.Request {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.requests)
}

// Objects lists the objects whose names contain part, such as "/topics/".
func (b *Bucket) Objects(t testing.TB, part string) []objstore.Object {
	t.Helper()
	all, err := objstore.ListAll(context.Background(), b.Store, "")
	if err != nil {
		t.Fatal(err)
	}
	return slices.DeleteFunc(all, func(o objstore.Object) bool { return !strings.Contains(o.Name, part) })
}

// ServeHTTP implements the proxy.
func (b *Bucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	b.mu.Lock()
	fault := b.noise
	if len(b.faults) > 0 {
		fault = Chain(b.faults...)
	}
	b.mu.Unlock()
	request, reply := b.describe(r), httptest.NewRecorder()
	err = fault(r.Context(), request, func() error {
		b.mu.Lock()
		b.requests = append(b.requests, request)
		onPut := b.onPut
		b.mu.Unlock()
		if b.BeforeRequest != nil {
			b.BeforeRequest(request)
		}
		forward := r.Clone(context.Background())
		forward.Body = io.NopCloser(bytes.NewReader(body))
		b.upstream.ServeHTTP(reply, forward)
		if request.Op == objstore.OpPut && reply.Code == http.StatusOK {
			for _, f := range onPut {
				f(request.Name)
			}
		}
		return nil
	})
	switch gateway, _ := errors.AsType[*answer](err); {
	case gateway != nil:
		w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat)) // as for any static page
		w.WriteHeader(gateway.status)
		fmt.Fprint(w, gateway.body)
	case err == nil:
		maps.Copy(w.Header(), reply.Header())
		w.WriteHeader(reply.Code)
		_, _ = reply.Body.WriteTo(w)
	case errors.Is(err, objstore.ErrThrottled):
		Refuse(w, http.StatusServiceUnavailable, "SlowDown")
	case errors.Is(err, objstore.ErrDenied):
		Refuse(w, http.StatusForbidden, "AccessDenied")
	case errors.Is(err, objstore.ErrMissing):
		Refuse(w, http.StatusNotFound, "NoSuchKey")
	default:
		panic(http.ErrAbortHandler)
	}
}

func (b *Bucket) describe(r *http.Request) objstore.Request {
	request := objstore.Request{Op: objstore.Op(r.Method), Name: strings.TrimPrefix(r.URL.Path, "/"+BucketName+"/"), Bytes: r.ContentLength}
	var last int64
	if query := r.URL.Query(); query.Has("list-type") {
		request.Op, request.Name = objstore.OpList, query.Get("prefix")
	} else if _, err := fmt.Sscanf(r.Header.Get("Range"), "bytes=%d-%d", &request.Position, &last); err == nil {
		request.Bytes = last + 1 - request.Position
	} else if request.Position < 0 {
		request.Position, request.Bytes = objstore.Tail, -request.Position
	}
	request.Name = strings.TrimPrefix(request.Name, b.prefix+"/")
	return request
}
