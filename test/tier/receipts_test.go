package tier

import (
	"encoding/binary"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"millrace/engine/copies"
	"millrace/objstore"
	"millrace/objstore/objstoretest"
	"millrace/perf"
	bt "millrace/test/brokertest"
)

func (r replicated) awaitEvictedOn(nodes []*bt.Node) {
	r.Helper()
	for _, n := range nodes {
		r.await("the replica has evicted all", func() bool { return r.localBytes(n.Broker) < 1000 })
	}
}

func TestO75NoReplicaReadsAnUploadBack(t *testing.T) {
	r := startReplicated(t, objstoretest.NewS3, []int32{1, 2, 3}, copyOff)
	r.bucket.Calm()
	r.fill(4000) // One object and one eviction keep the size of the manifests independent of the host's speed.
	r.mustAlter("remote.log.copy.disable=false")
	r.awaitUploaded()
	r.mustAlter(evictAll)
	r.awaitEvictedOn(r.cluster.Nodes)

	var read, uploaded int64
	for _, get := range r.gets() {
		read += get.Bytes
	}
	for _, o := range r.names() {
		uploaded += o.Size
	}
	t.Logf("%d bytes read for %d uploaded", read, uploaded)
	bt.Want(t, "under 0.01 bytes are read for each", read < uploaded/100, true)
}

func TestO84ObjectWithoutAReceiptIsReadBeforeItsEviction(t *testing.T) {
	f := start(t, objstoretest.NewBucket).with(1)
	end := f.fillObjects(1, 100)
	path := filepath.Join(f.broker.DataDir, "receipts.v1")
	var saved []byte
	f.await("the receipts are saved", func() bool { saved, _ = os.ReadFile(path); return saved != nil })

	f.restart(func(t testing.TB) {
		f.broker.Stop(t)
		damaged := slices.Clone(saved)
		damaged[len(damaged)-2] ^= 1
		bt.Want(f.T, "write", os.WriteFile(path, damaged, 0o600), nil)
	})
	f.awaitMetric("read_bytes_total", float64(f.objects()[0].Size))
	f.mustAlter(evictAll)
	f.awaitEvicted()
	f.wantLog(0, end)
}

func TestO75ReceiptsOutlastARestart(t *testing.T) {
	f := start(t, objstoretest.NewBucket).with(1)
	f.fillObjects(1, 1000)
	var uploaded float64
	for _, o := range f.names() {
		uploaded += float64(o.Size)
	}
	f.await("the receipts are counted", func() bool { return f.metric("receipt_bytes") > 0 })
	f.restart(f.broker.Stop)
	f.mustAlter(evictAll)
	f.awaitEvicted()
	bt.Want(t, "under 0.01 bytes are read for each", f.metric("read_bytes_total") < uploaded/100, true)
}

func TestO78NodeThatReturnsDuringAnOutageKeepsNothingAfterIt(t *testing.T) {
	r := startReplicated(t, objstoretest.NewS3, []int32{1, 2, 3})
	leader := r.follow(r.cluster.Nodes[0], bt.InSync)
	away := r.cluster.Others(leader)[0]
	r.fillObjects(1, 100)
	away.Stop(t)
	end := r.fillObjects(1, 100)
	r.mustAlter(evictAll)
	r.awaitEvictedOn(r.cluster.Others(away))
	setAside := func() int {
		paths, _ := filepath.Glob(fmt.Sprintf("%s/%x-0.*/*.msg", away.DataDir, r.topic.ID))
		return len(paths)
	}

	r.bucket.SetFault(objstoretest.Down())
	away.Restart(t)
	r.follow(leader, bt.InSync)
	bt.Want(t, "segments that are set aside during the outage", setAside(), 1)

	r.bucket.SetFault()
	r.await("they are removed after it", func() bool { return setAside() == 0 })
	r.wantLog(0, end)
}

func TestO79ForeignLogsAreShownAndGoWithTheirTopic(t *testing.T) {
	f := start(t, objstoretest.NewBucket).with(1)
	f.fillObjects(1, 100)
	path, _ := f.lastSegment()
	f.restart(func(t testing.TB) {
		f.broker.Stop(t)
		for _, suffix := range []string{".1.diverged", ".2.orphan"} {
			bt.Want(f.T, "copy", os.CopyFS(filepath.Dir(path)+suffix, os.DirFS(filepath.Dir(path))), nil)
		}
	})
	f.awaitOutput([]string{"cluster", "status"}, "B set aside in "+f.broker.DataDir, ".1.diverged may have", ".2.orphan may have")

	f.conn.Request(bt.DeleteTopicsRequest(f.topic.Name), 5)
	f.await("both are removed", func() bool { return len(f.segments(".*")) == 0 })
}

// restartWithReceipts replaces the receipts of partition 0.
func (f *fixture) restartWithReceipts(receipts copies.Receipts) {
	f.Helper()
	file := receipts.Append(append(f.topic.ID[:], 0))
	file = append(binary.BigEndian.AppendUint32(nil, perf.CRC32C(file)), file...)
	f.restart(func(t testing.TB) {
		f.broker.Stop(t)
		bt.Want(f.T, "write", os.WriteFile(filepath.Join(f.broker.DataDir, "receipts.v1"), file, 0o600), nil)
	})
}

func TestO81MergedReceiptIsConfirmedByTheSizesOfItsObjects(t *testing.T) {
	f := start(t, objstoretest.NewS3).with(1)
	end := f.fillObjects(2, 1000)
	f.mustAlter(copyOff)
	first := f.objects()[0]
	bt.Want(t, "cut", objstore.PutBytes(t.Context(), f.bucket.Store, first.name, first.data[:first.Size/2]), nil)
	f.restartWithReceipts(copies.Receipts{{From: 0, End: end}})

	f.mustAlter(evictAll)
	f.awaitOutput([]string{"cluster", "status"}, "is not evicted", first.Name(first.Shard))
	bt.Want(t, "the object is put back", objstore.PutBytes(t.Context(), f.bucket.Store, first.name, first.data), nil)
	f.awaitEvicted()
	for _, get := range f.gets() {
		if get.Name != first.name && get.Position == 0 && get.Bytes > 1 {
			t.Errorf("the records of %s were read", get.Name)
		}
	}
	f.wantLog(0, end)
}

// The file has a receipt for each of 10,000 records, as if each were an object.
func TestO81ReceiptsStayWithinTheirShareOfTheCache(t *testing.T) {
	const cacheBytes, records = 1 << 20, 10_000
	f := start(t, objstoretest.NewBucket, fmt.Sprint("millrace.tier.cache.bytes=", cacheBytes)).with(1)
	end := f.fillObjects(1, records)
	var receipts copies.Receipts // Their fingerprints match no object.
	for offset := range end {
		receipts = append(receipts, copies.Receipt{From: offset, End: offset + 1, Fingerprint: 1})
	}
	f.restartWithReceipts(receipts)
	f.await("the receipts take an eighth of the cache", func() bool { return f.metric("receipt_bytes") == cacheBytes/8 })
	f.mustAlter(evictAll)
	f.awaitEvicted()
	f.wantLog(0, end)
}

func TestO50ReadBackOfAnUploadIsInTheMetrics(t *testing.T) {
	f := start(t, func(t testing.TB) *objstoretest.Bucket {
		b := objstoretest.NewS3(t)
		b.Calm()
		gateway := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPut { // The reply loses its headers.
				w = httptest.NewRecorder()
			}
			b.ServeHTTP(w, r)
		}))
		t.Cleanup(gateway.Close)
		b.Endpoint = gateway.URL
		return b
	}).with(1)
	f.fillObjects(3, 100)

	bt.Want(t, "the uploaded bytes count as read", f.metric("read_bytes_total") >= f.metric("uploaded_bytes_total"), true)
	puts := f.broker.Metric(t, `millrace_store_requests_total{operation="PUT"}`)
	bt.Want(t, "each PUT counts as a GET too", f.broker.Metric(t, `millrace_store_requests_total{operation="GET"}`) >= puts, true)
}
