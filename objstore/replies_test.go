package objstore_test

import (
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"millrace/objstore"
	"millrace/objstore/objstoretest"
)

const maintenance = "<html><body>Back soon</body></html>"

// reply answers with a status, a body, and headers given as NAME: VALUE.
func reply(status int, body string, headers ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Last-Modified", "Mon, 02 Jan 2006 15:04:05 GMT")
		for _, header := range headers {
			name, value, _ := strings.Cut(header, ": ")
			w.Header().Set(name, value)
		}
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	}
}

func s3Error(code, more string) string {
	return "<Error><Code>" + code + "</Code>" + more + "</Error>"
}

// behind returns a bucket, and a client that reaches it through a gateway.
func behind(t *testing.T, gateway func(http.ResponseWriter, *http.Request, http.Handler)) (*objstoretest.Bucket, objstore.Store) {
	b := objstoretest.NewS3(t)
	b.Calm()
	endpoint := serve(t, func(w http.ResponseWriter, r *http.Request) { gateway(w, r, b) })
	return b, objstore.Sub(open(t, options(endpoint)), strings.TrimPrefix(b.URL, "s3://"+objstoretest.BucketName+"/"))
}

func TestO52ForeignRepliesProveNothing(t *testing.T) {
	bodies := []string{"", "not found", maintenance, `{"status":"ok"}`, "<Error/>", "<ListBucketResult>", s3Error("InternalError", ""),
		s3Error("NoSuchKey", "<Key>maintenance.html</Key>")}
	// All at once, since the client library pauses after each failure.
	var cases sync.WaitGroup
	for _, status := range []int{200, 201, 202, 206, 304, 404, 410, 416} {
		for i, body := range bodies {
			cases.Go(func() {
				t.Run(fmt.Sprint(status, "-", i), func(t *testing.T) {
					s := open(t, options(serve(t, reply(status, body))))
					_, whole := s.GetRange(t.Context(), "a/b", 0, make([]byte, 1000))
					wantAll(t, append(requests(t.Context(), s), whole), objstore.ErrUnavailable, "")
				})
			})
		}
	}
	cases.Wait()
}

func TestO50UploadIsProved(t *testing.T) {
	const content = "0123456789"
	sum := sha256.Sum256([]byte(content))
	// The gateway edits the reply to the PUT. If stored differs from the content, that is what the bucket has afterwards.
	f := func(edit func(http.Header), stored string, reads int, failure string) {
		t.Helper()
		var b *objstoretest.Bucket
		b, s := behind(t, func(w http.ResponseWriter, r *http.Request, bucket http.Handler) {
			if r.Method != http.MethodPut {
				bucket.ServeHTTP(w, r)
				return
			}
			receipt := httptest.NewRecorder()
			bucket.ServeHTTP(receipt, r)
			var err error
			if stored == "" {
				err = b.Store.Delete(r.Context(), "a")
			} else if stored != content {
				err = objstore.PutBytes(r.Context(), b.Store, "a", []byte(stored))
			}
			if err != nil {
				t.Error(err)
			}
			edit(receipt.Header())
			maps.Copy(w.Header(), receipt.Header())
		})
		err := objstore.PutBytes(t.Context(), s, "a", []byte(content))
		if failure == "" {
			must(t, err)
		} else {
			wantAll(t, []error{err}, objstore.ErrUnavailable, failure)
		}
		if got := len(b.Requests()) - 1; got != reads {
			t.Errorf("%d reads, want %d", got, reads)
		}
	}
	strip := func(h http.Header) { clear(h) }
	kms := func(checksum ...string) func(http.Header) {
		return func(h http.Header) {
			clear(h)
			h.Set("ETag", `"00112233445566778899aabbccddeeff"`)
			if checksum != nil {
				h.Set("X-Amz-Checksum-"+checksum[0], checksum[1])
			}
		}
	}
	f(func(http.Header) {}, content, 0, "")
	f(func(h http.Header) { h.Set("ETag", "W/"+strings.ToUpper(h.Get("ETag"))) }, content, 0, "")
	f(kms("Sha256", base64.StdEncoding.EncodeToString(sum[:])), content, 0, "")
	f(kms(), content, 1, "")
	f(strip, content, 1, "")
	f(strip, "", 1, "does not have the object")
	f(kms(), "x123456789", 1, "read back differ")
	f(kms(), content+"x", 1, "read back differ")
	f(kms("Crc64nvme", "AAAAAAAAAAA="), content[:5], 1, "read back differ")
}

// The check value of CRC-64/NVME is 0xae8b14860a799888.
func TestAmazonsDefaultChecksumProvesAnUpload(t *testing.T) {
	s := open(t, options(serve(t, reply(200, "", "X-Amz-Checksum-Crc64nvme: rosUhgp5mIg="))))
	must(t, objstore.PutBytes(t.Context(), s, "a", []byte("123456789")))
}

func TestO52NoSuchKeyCountsOnlyIfAListingConfirmsIt(t *testing.T) {
	_, s := behind(t, func(w http.ResponseWriter, r *http.Request, _ http.Handler) {
		if r.URL.Query().Has("list-type") {
			reply(503, s3Error("SlowDown", ""))(w, r)
		} else {
			reply(404, s3Error("NoSuchKey", ""))(w, r)
		}
	})
	_, err := s.GetRange(t.Context(), "a/b", 0, make([]byte, 4))
	if errors.Is(err, objstore.ErrMissing) || !strings.Contains(fmt.Sprint(err), "no listing confirms") {
		t.Errorf("got %v", err)
	}
}

func TestO52ReadsThatTheListingContradicts(t *testing.T) {
	var answer atomic.Value
	b, s := behind(t, func(w http.ResponseWriter, r *http.Request, bucket http.Handler) {
		if r.URL.Query().Has("list-type") {
			bucket.ServeHTTP(w, r)
		} else {
			answer.Load().(http.HandlerFunc)(w, r)
		}
	})
	must(t, objstore.PutBytes(t.Context(), b.Store, "a/b", []byte("0123456789")))
	read := func(position int64, length int, h http.HandlerFunc) (string, error) {
		answer.Store(h)
		dst := make([]byte, length)
		n, err := s.GetRange(t.Context(), "a/b", position, dst)
		return string(dst[:n]), err
	}
	refused := func(position int64, length int, h http.HandlerFunc, text string) {
		t.Helper()
		_, err := read(position, length, h)
		wantAll(t, []error{err}, objstore.ErrUnavailable, text)
	}
	refused(2, 4, reply(404, s3Error("NoSuchKey", "")), "it is listed")
	refused(2, 4, reply(416, s3Error("InvalidRange", "")), "size in the listing")
	refused(2, 4, reply(206, "23", "Content-Range: bytes 2-3/4"), "size in the listing")
	refused(0, 10, reply(200, "soon"), "size in the listing")
	refused(0, 4, reply(200, "soon"), "size in the listing")
	refused(2, 4, reply(200, ""), "size in the listing")
	refused(2, 4, reply(206, "0123", "Content-Range: bytes 0-3/10"), "not the range")
	refused(2, 4, reply(206, "23", "Content-Range: bytes 2-3/10"), "not the range")
	refused(2, 4, reply(206, "23", "Content-Range: bytes 2-5/10"), "not the range")
	refused(2, 4, reply(206, "zzzz", "Content-Range: bytes 2-5/10", "Content-Encoding: gzip"), "not the range")
	refused(objstore.Tail, 4, reply(206, "0123", "Content-Range: bytes 0-3/10"), "not the range")
	if got, err := read(0, 10, reply(200, "0123456789")); err != nil || got != "0123456789" {
		t.Errorf("the whole object without a Content-Range: %q, %v", got, err)
	}
	must(t, b.Store.Delete(t.Context(), "a/b"))
	_, err := read(0, 4, reply(404, s3Error("NoSuchKey", "<Key>a/b</Key>"), "X-Amz-Delete-Marker: true"))
	wantAll(t, []error{err}, objstore.ErrMissing, "delete marker")
}

// page returns one page of a listing, which is truncated if token is set.
func page(token string, names ...string) string {
	text := fmt.Sprintf("<ListBucketResult><IsTruncated>%t</IsTruncated><NextContinuationToken>%s</NextContinuationToken>",
		token != "", token)
	for _, name := range names {
		text += "<Contents><Key>" + name + "</Key><Size>1</Size></Contents>"
	}
	return text + "</ListBucketResult>"
}

// pages returns a store that answers its requests, which are counted from 0, with these bodies.
func pages(t *testing.T, body func(n int) string) objstore.Store {
	var asked atomic.Int32
	return open(t, options(serve(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, body(int(asked.Add(1))-1)) })))
}

func TestO52OddListingsEndInAnError(t *testing.T) {
	f := func(text string, body func(n int) string) {
		t.Helper()
		_, err := objstore.ListAll(t.Context(), pages(t, body), "a/")
		wantAll(t, []error{err}, objstore.ErrUnavailable, text)
	}
	always := func(text string) func(int) string { return func(int) string { return text } }
	edited := func(old, new string) func(int) string { return always(strings.Replace(page("", "a/1"), old, new, 1)) }
	f("continuation token", always(page("same", "a/1")))
	f("continuation token", func(n int) string { return page(strconv.Itoa(n % 3)) })
	f("continuation token", edited("false", "true"))
	f("repeats names", func(n int) string { return page(strconv.Itoa(n), "a/1") })
	f("has not ended", func(n int) string { return page(strconv.Itoa(n), "a/folder/") })
	f("not sorted by name", always(page("", "a/2", "a/1")))
	f("outside the prefix", always(page("", "b")))
	f("unexpected reply", func(n int) string { return []string{page("next", "a/1"), maintenance}[n] })
	f("unexpected reply", edited("</ListBucketResult>", ""))
	f("unexpected reply", edited("<IsTruncated>false</IsTruncated>", ""))
	f("without a name or size", edited("<Size>1</Size>", ""))
	f("different listing", edited("<Contents>", "<Prefix>b/</Prefix><Contents>"))
	f("different listing", edited("<Contents>", "<CommonPrefixes><Prefix>a/b/</Prefix></CommonPrefixes><Contents>"))
}

func TestO52ListingWithEmptyPagesOrWithoutStartAfter(t *testing.T) {
	s := pages(t, func(n int) string { return []string{page("1"), page("2", "a/1"), page("3"), page("", "a/2")}[n] })
	if all, err := objstore.ListAll(t.Context(), s, "a/"); err != nil || len(all) != 2 {
		t.Errorf("listed %v, %v", all, err)
	}
	s = pages(t, func(int) string { return page("", "a/1", "a/2", "b/1") })
	if dirs, err := objstore.Directories(t.Context(), s, ""); err != nil || !slices.Equal(dirs, []string{"a", "b"}) {
		t.Errorf("directories %q, %v", dirs, err)
	}
}

func TestO54RetryingGoesOnBehindTheLastObject(t *testing.T) {
	var asked atomic.Int32
	s := objstore.Retrying(open(t, options(serve(t, func(w http.ResponseWriter, r *http.Request) {
		// No listing gets a second page, so one that began anew would never end.
		switch query := r.URL.Query(); {
		case asked.Add(1) == 1 || query.Has("continuation-token"):
			objstoretest.Refuse(w, http.StatusServiceUnavailable, "SlowDown")
		case query.Get("prefix") == "denied/":
			objstoretest.Refuse(w, http.StatusForbidden, "AccessDenied")
		default:
			fmt.Fprint(w, map[string]string{"": page("1", "a"), "a": page("2", "b"), "b": page("", "c")}[query.Get("start-after")])
		}
	}))))
	if all, err := objstore.ListAll(t.Context(), s, ""); err != nil || len(all) != 3 {
		t.Errorf("listed %v, %v", all, err)
	}
	before := asked.Load()
	if _, err := objstore.ListAll(t.Context(), s, "denied/"); !errors.Is(err, objstore.ErrDenied) || asked.Load() != before+1 {
		t.Errorf("%v after %d requests", err, asked.Load()-before)
	}
}

func TestO57RefusalsAreNotBlamedOnTheKey(t *testing.T) {
	f := func(h http.HandlerFunc, class error, text string) {
		t.Run(text, func(t *testing.T) {
			t.Parallel()
			errs := requests(t.Context(), open(t, options(serve(t, h))))
			wantAll(t, errs, class, text)
			if all := errors.Join(errs...).Error(); strings.Contains(all, "is wrong") || strings.Contains(all, "lacks the permission") {
				t.Error(all)
			}
		})
	}
	message := func(text string) string { return "<Message>" + text + " " + objstoretest.KeySecret + "</Message>" }
	f(reply(403, s3Error("QuotaExceeded", "")), objstore.ErrDenied, "quota is used up")
	f(reply(400, s3Error("XMinioAdminBucketQuotaExceeded", "")), objstore.ErrDenied, "quota is used up")
	f(reply(403, s3Error("AccessDenied", message("storage cap exceeded"))), objstore.ErrDenied, "quota is used up")
	f(reply(507, s3Error("XMinioStorageFull", "")), objstore.ErrDenied, "store is full")
	f(reply(400, s3Error("KMS.DisabledException", "")), objstore.ErrDenied, "cannot use the KMS key")
	f(reply(403, s3Error("AccessDenied", message("may not perform: kms:Decrypt"))), objstore.ErrDenied, "cannot use the KMS key")
	f(reply(400, s3Error("KMS.ThrottlingException", "")), objstore.ErrThrottled, "too many requests")
	f(reply(403, s3Error("InvalidObjectState", "")), objstore.ErrDenied, "archived")
	f(reply(403, s3Error("SecondLevelDomainForbidden", "")), objstore.ErrDenied, "millrace.tier.addressing=virtual")
	f(reply(301, "", "Location: https://127.0.0.1:1/?token="+objstoretest.KeySecret), objstore.ErrDenied,
		`redirected to "https://127.0.0.1:1",`)
	f(reply(301, s3Error("PermanentRedirect", ""), "X-Amz-Bucket-Region: us-east-1"), objstore.ErrDenied, "check millrace.tier.endpoint")
	f(reply(307, s3Error("TemporaryRedirect", "")), objstore.ErrUnavailable, "after a bucket is created")
	f(reply(403, maintenance), objstore.ErrDenied, "proxy or firewall")
	f(reply(403, s3Error("AuthenticationFailed", ""), "X-Ms-Request-Id: 1"), objstore.ErrDenied, "Azure")

	s := open(t, options(serve(t, reply(403, s3Error("AccessDenied", message("protected by object lock"))))))
	wantAll(t, []error{s.Delete(t.Context(), "a")}, objstore.ErrDenied, "object is locked")
}

func TestO80AnswersOfAnEmptiedStoreAreNoOutage(t *testing.T) {
	f := func(status int, code string, want bool) {
		t.Run(fmt.Sprint(status, code), func(t *testing.T) {
			t.Parallel()
			body := maintenance
			if code != "" {
				body = s3Error(code, "")
			}
			for _, err := range requests(t.Context(), open(t, options(serve(t, reply(status, body))))) {
				if err == nil || errors.Is(err, objstore.ErrMaybeEmptied) != want {
					t.Errorf("%v: want ErrMaybeEmptied to be %t", err, want)
				}
			}
		})
	}
	f(404, "NoSuchBucket", true)
	f(403, "InvalidAccessKeyId", true)
	f(403, "InvalidTokenId", true)
	f(403, "SignatureDoesNotMatch", true)
	f(403, "AccessDenied", true)
	f(301, "PermanentRedirect", true)
	f(404, "", true)
	f(500, "InternalError", true)
	f(503, "SlowDownRead", true)

	f(407, "", false)
	f(429, "", false)
	f(502, "", false)
	f(503, "", false)
	f(504, "", false)
	f(522, "", false)
	f(503, "SlowDown", false)
	f(400, "KMS.ThrottlingException", false)
	f(403, "RequestTimeTooSkewed", false)
	f(400, "ExpiredToken", false)
	f(403, "InvalidObjectState", false)
	f(403, "QuotaExceeded", false)
}

func TestO80AnswersOfAnotherServerOrOfLostBytesAreNoOutage(t *testing.T) {
	f := func(what string, s objstore.Store) {
		t.Helper()
		if _, err := s.GetRange(t.Context(), "a", 0, make([]byte, 100)); !errors.Is(err, objstore.ErrMaybeEmptied) {
			t.Errorf("%s: %v counts as an outage", what, err)
		}
	}
	listed := func(get http.HandlerFunc) objstore.Store {
		b, s := behind(t, func(w http.ResponseWriter, r *http.Request, bucket http.Handler) {
			if r.URL.Query().Has("list-type") {
				bucket.ServeHTTP(w, r)
			} else {
				get(w, r)
			}
		})
		must(t, objstore.PutBytes(t.Context(), b.Store, "a", make([]byte, 100)))
		return s
	}
	f("only the listing has the object", listed(reply(404, s3Error("NoSuchKey", ""))))
	f("the object is shorter than listed", listed(reply(200, "short")))
	f("a web server", open(t, options(serve(t, reply(200, maintenance)))))

	unknown := httptest.NewTLSServer(reply(200, ""))
	defer unknown.Close()
	f("an unknown certificate", open(t, options(unknown.URL)))
}

func TestPutReturnsAnETagThatIsNoMD5(t *testing.T) {
	s := open(t, options(serve(t, reply(200, "", `ETag: "Opaque"`, "X-Amz-Checksum-Crc64nvme: rosUhgp5mIg="))))
	put, err := s.Put(t.Context(), "a", strings.NewReader("123456789"), 9)
	must(t, err)
	if listed := (objstore.Object{Size: 9, ETag: `W/"opaque"`}); put.Version() != listed.Version() {
		t.Errorf("the version is %q, want %q", put.Version(), listed.Version())
	}
}

// The mock is the client's proxy, so no name is looked up.
func TestO56Addressing(t *testing.T) {
	var asked atomic.Value
	proxy, err := url.Parse(serve(t, func(w http.ResponseWriter, r *http.Request) {
		asked.Store(r.Host + r.URL.Path)
		acknowledge(w, r)
	}))
	must(t, err)
	o := options("http://store.test")
	o.Proxy = http.ProxyURL(proxy)
	for addressing, want := range map[objstore.Addressing]string{
		"auto":               "store.test/millrace/a",
		objstore.PathStyle:   "store.test/millrace/a",
		objstore.VirtualHost: "millrace.store.test/a",
	} {
		o.Addressing = addressing
		must(t, objstore.PutBytes(t.Context(), open(t, o), "a", []byte{1}))
		if asked.Load() != want {
			t.Errorf("%s: asked %s, want %s", addressing, asked.Load(), want)
		}
	}
	o.Endpoint, o.Addressing = proxy.String(), objstore.VirtualHost
	if _, err := objstore.NewS3(o); !strings.Contains(fmt.Sprint(err), "host name") {
		t.Errorf("a virtual host of an address: %v", err)
	}
}

// MinIO's first continuation token skips a key if the name to start after does not exist.
func TestListingAfterANameTrustsNoToken(t *testing.T) {
	s := open(t, options(serve(t, func(w http.ResponseWriter, r *http.Request) {
		switch query := r.URL.Query(); {
		case query.Has("continuation-token"):
			fmt.Fprint(w, page("", "a/4"))
		case query.Get("start-after") == "a/0":
			fmt.Fprint(w, page("skips", "a/1", "a/2"))
		case query.Get("start-after") == "a/2":
			fmt.Fprint(w, page("", "a/3", "a/4"))
		}
	})))
	var names []string
	for o, err := range s.List(t.Context(), "a/", "a/0") {
		must(t, err)
		names = append(names, o.Name)
	}
	if got := strings.Join(names, " "); got != "a/1 a/2 a/3 a/4" {
		t.Error(got)
	}
}
