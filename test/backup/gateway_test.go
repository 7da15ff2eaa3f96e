package backup

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"millrace/objstore"
	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

const maintenancePage = "<html><body>Back soon</body></html>"

// firstPending is the timestamp for which ListOffsets returns the first offset that is not uploaded.
const firstPending = -6

// gateway puts a handler in front of the bucket, for the brokers and commands that start from now on.
func (s *site) gateway(handle http.HandlerFunc) {
	server := httptest.NewServer(handle)
	s.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	s.bucket.Endpoint = server.URL
}

// editReply passes a request to the bucket, and the body of its reply through edit.
func (s *site) editReply(w http.ResponseWriter, r *http.Request, edit func([]byte) []byte) {
	reply := httptest.NewRecorder()
	s.bucket.ServeHTTP(reply, r)
	body := edit(reply.Body.Bytes())
	maps.Copy(w.Header(), reply.Header())
	w.Header().Set("Content-Length", fmt.Sprint(len(body)))
	w.WriteHeader(reply.Code)
	_, _ = w.Write(body)
}

// answerRecords installs a gateway that gives a fixed response to one kind of request for topic objects. It returns a counter
// of those responses.
func (s *site) answerRecords(op objstore.Op, status int, body string) *atomic.Int32 {
	answered := new(atomic.Int32)
	s.bucket.SetFault(objstoretest.When(func(r objstore.Request) bool {
		return r.Op == op && under("topics")(r) && answered.Add(1) > 0
	}, objstoretest.Answer(status, body)))
	return answered
}

// upload produces to partition 0, and waits until the records are in the object store.
func upload(t *testing.T, c *bt.Conn, topic bt.Topic, from, to int64) {
	t.Helper()
	produce(c, topic, from, to)
	bt.Eventually(t, "the upload", func() bool { return uploaded(c, topic) == to })
}

func uploaded(c *bt.Conn, topic bt.Topic) int64 {
	return c.ListOffsetV(11, topic, 0, firstPending).Offset
}

// loseBroker leaves a topic with 300 records in three objects. The last object is newer than the backup of the cluster state.
func (s *site) loseBroker() bt.Topic {
	old := s.start(s.TempDir())
	c, topic := bt.Dial(s.T, old.Addr), old.NewTopic(s.T, 1, tiered())
	upload(s.T, c, topic, 0, 100)
	upload(s.T, c, topic, 100, 200)
	s.awaitBackup(old.NewTopic(s.T, 1, nil).Name, row(topic, 200))
	s.bucket.SetFault(objstoretest.When(under("state"), objstoretest.Only(objstoretest.Down(), objstore.OpPut)))
	upload(s.T, c, topic, 200, 300)
	old.Kill(s.T)
	s.bucket.SetFault()
	return topic
}

func TestO50MaintenancePageIsNoUpload(t *testing.T) {
	s := newSite(t, objstoretest.NewS3)
	b := s.start(t.TempDir())
	c, topic := bt.Dial(t, b.Addr), b.NewTopic(t, 1, tiered("local.retention.ms=1"))
	upload(t, c, topic, 0, 100)
	answered := s.answerRecords(objstore.OpPut, http.StatusOK, maintenancePage)
	produce(c, topic, 100, 200)
	bt.Eventually(t, "the upload is repeated, or counted", func() bool { return answered.Load() > 1 || uploaded(c, topic) == 200 })
	bt.Want(t, "uploaded", uploaded(c, topic), 100)
	await(t, b.Log, "upload failed.*no ETag or checksum")
	s.bucket.SetFault()
	s.awaitBackup(row(topic, 200), "exit 0")
	wantLines(t, c, topic, 200)
}

func TestO51RestoredBrokerTrustsNoProxy(t *testing.T) {
	f := func(name string, op objstore.Op, status int, body string) {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, objstoretest.NewS3)
			topic := s.loseBroker()
			dir := s.restored([]string{row(topic, 300)})
			answered := s.answerRecords(op, status, body)
			b := s.start(dir, "millrace.tier.delete.delay.ms=0")
			c := bt.Dial(t, b.Addr)
			bt.Eventually(t, "the request is repeated, or believed", func() bool {
				return answered.Load() > 3 || c.ListOffset(topic, 0, -1).ErrorCode == 0
			})
			s.bucket.SetFault()
			wantLines(t, c, topic, 300)
		})
	}
	f("plain 404", objstore.OpGet, http.StatusNotFound, "404 page not found")
	f("NoSuchKey of a listed object", objstore.OpGet, http.StatusNotFound, "<Error><Code>NoSuchKey</Code></Error>")
	f("416", objstore.OpGet, http.StatusRequestedRangeNotSatisfiable, "")
	f("page for a listing", objstore.OpList, http.StatusOK, maintenancePage)
}

func TestO59RestoreChecksWhatItWouldGiveUp(t *testing.T) {
	s := newSite(t, objstoretest.NewS3)
	s.bucket.Calm()
	topic := s.loseBroker()
	var unlisted atomic.Pointer[regexp.Regexp]
	var flipped atomic.Bool
	s.gateway(func(w http.ResponseWriter, r *http.Request) {
		s.editReply(w, r, func(body []byte) []byte {
			if hidden := unlisted.Load(); hidden != nil && r.URL.Query().Has("list-type") {
				return hidden.ReplaceAll(body, nil)
			}
			if strings.Contains(r.URL.Path, "/topics/") && !flipped.Swap(true) {
				body[len(body)-1]++
			}
			return body
		})
	})
	want(t, s.restore(t.TempDir()), row(topic, 300), "exit 0")
	bt.Want(t, "a reply was damaged", flipped.Load(), true)

	for _, base := range []string{"0{20}", `\d{20}`} { // the oldest object, and all
		unlisted.Store(regexp.MustCompile(`<Contents><Key>[^<]*topics[^<]*-` + base + `-.*?</Contents>`))
		want(t, s.restore(t.TempDir(), "--dry-run=false"), "listing lacks topics/.*which can be read", "exit 1")
	}
}

// The store is a symbolic link, which is redirected to an empty directory to simulate an unmount.
func TestO53UnmountedDirectory(t *testing.T) {
	s := newSite(t, objstoretest.NewBucket)
	share, bare, mount := t.TempDir(), t.TempDir(), filepath.Join(t.TempDir(), "mount")
	turn := func(to string) {
		if err := errors.Join(os.Symlink(to, mount+".new"), os.Rename(mount+".new", mount)); err != nil {
			t.Fatal(err)
		}
	}
	turn(share)
	s.bucket = &objstoretest.Bucket{Store: objstore.Dir(share), URL: "file://" + mount}
	// With this interval the broker checks the owner once a minute, and local retention triggers the uploads.
	b := s.start(t.TempDir(), "millrace.tier.upload.interval.ms=900000")
	c, topic := bt.Dial(t, b.Addr), b.NewTopic(t, 1, tiered("local.retention.ms=1"))
	upload(t, c, topic, 0, 100)

	turn(bare)
	produce(c, topic, 100, 200)
	bt.Eventually(t, "the upload fails, or is counted", func() bool {
		return strings.Contains(b.Log(), "; mount "+mount) || uploaded(c, topic) == 200
	})
	bt.Want(t, "uploaded", uploaded(c, topic), 100)
	if written, err := objstore.ListAll(t.Context(), objstore.Dir(bare), ""); err != nil || len(written) > 0 {
		t.Errorf("the bare mount point has %v, %v", written, err)
	}
	turn(share)
	bt.Eventually(t, "the upload", func() bool { return uploaded(c, topic) == 200 })
	wantLines(t, c, topic, 200)
}

// The gateway simulates a versioned bucket whose policy requires encryption, so its ETags are not MD5 sums.
func TestO56EncryptionAndVersions(t *testing.T) {
	f := func(name, header, keyID string, settings ...string) {
		t.Run(name, func(t *testing.T) {
			if objstoretest.RealS3() != "" {
				t.Skip("that server has no KMS")
			}
			s := newSite(t, objstoretest.NewS3)
			s.gateway(func(w http.ResponseWriter, r *http.Request) {
				const asked = "X-Amz-Server-Side-Encryption"
				switch {
				case r.Method != http.MethodPut:
					s.bucket.ServeHTTP(w, r)
				case r.Header.Get(asked) != header || r.Header.Get(asked+"-Aws-Kms-Key-Id") != keyID:
					objstoretest.Refuse(w, http.StatusForbidden, "AccessDenied")
				default:
					s.bucket.ServeHTTP(httptest.NewRecorder(), r)
					w.Header().Set("ETag", `"00112233445566778899aabbccddeeff"`)
					w.Header().Set("X-Amz-Version-Id", "3HL4kqtJlcpXroDT")
				}
			})
			doctor := withStore(s.bucket, t.TempDir(), "doctor")
			want(t, millrace(t, doctor...), "policy demands another millrace.tier.encryption", "exit 1")
			want(t, millrace(t, append(doctor, "--set", "millrace.tier.addressing=virtual")...), "needs a host name", "exit 1")
			for _, setting := range settings {
				doctor = append(doctor, "--set", setting)
			}
			want(t, millrace(t, doctor...), "ok +object store", "note +versions in the object store", "noncurrent versions")
			b := s.start(t.TempDir(), settings...)
			topic := b.NewTopic(t, 1, tiered())
			upload(t, bt.Dial(t, b.Addr), topic, 0, 100)
			s.awaitBackup(row(topic, 100))
		})
	}
	f("S3", "AES256", "", "millrace.tier.encryption=sse-s3")
	f("KMS", "aws:kms", "alias/logs", "millrace.tier.encryption=sse-kms", "millrace.tier.kms.key.id=alias/logs")
}
