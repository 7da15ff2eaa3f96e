package objstore_test

import (
	"crypto/md5"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"millrace/objstore"
	"millrace/objstore/objstoretest"
)

func options(endpoint string) objstore.S3Options {
	return objstore.S3Options{Endpoint: endpoint, Region: "us-east-1", Bucket: objstoretest.BucketName,
		Key: objstore.Key{ID: objstoretest.KeyID, Secret: objstoretest.KeySecret}}
}

func open(t *testing.T, o objstore.S3Options) objstore.Store {
	t.Helper()
	s, err := objstore.NewS3(o)
	must(t, err)
	t.Cleanup(s.Close)
	return s
}

func serve(t *testing.T, handle http.HandlerFunc) string {
	server := httptest.NewServer(handle)
	t.Cleanup(server.Close)
	return server.URL
}

// acknowledge answers an upload as a store does.
func acknowledge(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	w.Header().Set("ETag", fmt.Sprintf(`"%x"`, md5.Sum(body)))
}

func TestRefusalsAreNamed(t *testing.T) {
	f := func(status int, code string, class error, text string) {
		t.Helper()
		var asked atomic.Int32
		endpoint := serve(t, func(w http.ResponseWriter, _ *http.Request) {
			asked.Add(1)
			w.Header().Set("x-amz-bucket-region", "eu-west-3")
			w.WriteHeader(status)
			if code == "" {
				fmt.Fprint(w, "a page that quotes ", objstoretest.KeySecret)
			} else {
				fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s</Message></Error>", code, objstoretest.KeySecret)
			}
		})
		wantAll(t, requests(t.Context(), open(t, options(endpoint))), class, text)
		if asked.Load() != 4 {
			t.Errorf("%s: four calls made %d requests", code, asked.Load())
		}
	}
	f(404, "NoSuchBucket", objstore.ErrUnavailable, "bucket does not exist")
	f(403, "InvalidAccessKeyId", objstore.ErrDenied, "key id is unknown")
	f(403, "SignatureDoesNotMatch", objstore.ErrDenied, "secret key is wrong")
	f(400, "ExpiredToken", objstore.ErrDenied, "session token")
	f(403, "RequestTimeTooSkewed", objstore.ErrDenied, "clocks")
	f(400, "AuthorizationHeaderMalformed", objstore.ErrDenied, `millrace.tier.region to "eu-west-3"`)
	f(301, "PermanentRedirect", objstore.ErrDenied, "not in region us-east-1")
	f(403, "AccessDenied", objstore.ErrDenied, "permission")
	f(503, "SlowDown", objstore.ErrThrottled, "503")
	f(429, "", objstore.ErrThrottled, "429")
	f(502, "", objstore.ErrUnavailable, "502")
	f(400, "", objstore.ErrUnavailable, "is an S3 endpoint")
}

func TestWrongKeyOrBucketAtAServer(t *testing.T) {
	b := objstoretest.NewS3(t)
	b.Calm()
	o := options(b.Endpoint)
	o.Key.ID = "nobody"
	wantAll(t, requests(t.Context(), open(t, o)), objstore.ErrDenied, "key id is unknown")
	if objstoretest.RealS3() != "" { // the other checks no signature
		o = options(b.Endpoint)
		o.Key.Secret += "x"
		wantAll(t, requests(t.Context(), open(t, o)), objstore.ErrDenied, "secret key is wrong")
	}
	o = options(b.Endpoint)
	o.Bucket = "missing"
	_, err := objstore.ListAll(t.Context(), open(t, o), "")
	wantAll(t, []error{err}, objstore.ErrUnavailable, "bucket does not exist")
}

func TestListingOfSeveralPages(t *testing.T) {
	b := objstoretest.NewS3(t)
	b.Calm()
	count := 101
	if objstoretest.RealS3() != "" {
		count = 1001
	} else if testing.Short() {
		t.Skip("many fsyncs")
	}
	const writers = 16
	var writing sync.WaitGroup
	for first := range writers {
		writing.Go(func() {
			for i := first; i < count; i += writers {
				if err := objstore.PutBytes(t.Context(), b.Store, fmt.Sprintf("p/%04d", i), nil); err != nil {
					t.Error(err)
				}
			}
		})
	}
	writing.Wait()
	all, err := objstore.ListAll(t.Context(), b.Client(t), "p/")
	if err != nil || len(all) != count || all[count-1].Name != fmt.Sprintf("p/%04d", count-1) || len(b.Requests()) != 2 {
		t.Errorf("%d objects by %d requests, %v", len(all), len(b.Requests()), err)
	}
}

func TestBadRepliesToARange(t *testing.T) {
	f := func(header http.Header, body string) {
		t.Helper()
		s := open(t, options(serve(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Last-Modified", "Mon, 02 Jan 2006 15:04:05 GMT")
			for name := range header {
				w.Header().Set(name, header.Get(name))
			}
			fmt.Fprint(w, body)
		})))
		_, err := s.GetRange(t.Context(), "a", 2, make([]byte, 4))
		wantAll(t, []error{err}, objstore.ErrUnavailable, "")
	}
	f(nil, "0123") // the whole object
	f(http.Header{"Content-Range": {"bytes 2-5/10"}, "Content-Length": {"4"}}, "23")
}

func TestCertificates(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(acknowledge))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	o := options(server.URL)
	wantAll(t, requests(t.Context(), open(t, o)), objstore.ErrDenied, "millrace.tier.ca")
	o.CAFile = filepath.Join(t.TempDir(), "ca.pem")
	for _, want := range []string{"no such file", "no certificate"} {
		if _, err := objstore.NewS3(o); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		must(t, os.WriteFile(o.CAFile, []byte("text"), 0o600))
	}
	must(t, os.WriteFile(o.CAFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600))
	must(t, objstore.PutBytes(t.Context(), open(t, o), "a", []byte{1}))
}

func TestMalformedEndpoints(t *testing.T) {
	for _, endpoint := range []string{
		"", "127.0.0.1:9000", "s3://bucket", "http://127.0.0.1/bucket", "http://id:" + objstoretest.KeySecret + "@127.0.0.1",
	} {
		if _, err := objstore.NewS3(options(endpoint)); err == nil || strings.Contains(err.Error(), objstoretest.KeySecret) {
			t.Errorf("%q: %v", endpoint, err)
		}
	}
}

func TestKeyFileIsReadForEachRequest(t *testing.T) {
	var signed atomic.Value
	o := options(serve(t, func(w http.ResponseWriter, r *http.Request) {
		acknowledge(w, r)
		signed.Store(r.Header.Get("Authorization") + " token " + r.Header.Get("X-Amz-Security-Token"))
	}))
	o.KeyFile = filepath.Join(t.TempDir(), objstoretest.KeySecret)
	wantAll(t, requests(t.Context(), open(t, o)), objstore.ErrDenied, "no such file")
	o.KeyFile = filepath.Join(t.TempDir(), "key")
	s := open(t, o)
	for _, text := range []string{objstoretest.KeySecret, "[other]\naws_access_key_id=a\naws_secret_access_key=" + objstoretest.KeySecret} {
		must(t, os.WriteFile(o.KeyFile, []byte(text), 0o600))
		wantAll(t, requests(t.Context(), s), objstore.ErrDenied, "needs the lines")
	}
	if signed.Load() != nil {
		t.Fatal("a request was sent without the file's key")
	}
	for text, want := range map[string]string{
		"[default]\r\naws_access_key_id = one\r\naws_secret_access_key = s\r\n[other]\r\naws_access_key_id = no\r\n": "Credential=one/",
		"aws_access_key_id=three # aws_access_key_id=no\naws_secret_access_key=s":                                    "Credential=three/",
		"export AWS_ACCESS_KEY_ID='four' AWS_SECRET_ACCESS_KEY=s":                                                    "Credential=four/",
		"# keys\nAWS_ACCESS_KEY_ID=\"two\"\nAWS_SECRET_ACCESS_KEY=s\nAWS_SESSION_TOKEN=t==":                          " token t==",
	} {
		must(t, os.WriteFile(o.KeyFile, []byte(text), 0o600))
		must(t, objstore.PutBytes(t.Context(), s, "a", []byte{1}))
		if got := signed.Load().(string); !strings.Contains(got, want) {
			t.Errorf("signed %q, want %q", got, want)
		}
	}
}
