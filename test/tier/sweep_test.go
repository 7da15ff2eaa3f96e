package tier

import (
	"strings"
	"testing"

	"millrace/objstore"
	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

func TestO42ObjectThatCannotBeDeletedHoldsUpNoOther(t *testing.T) {
	bt.Long(t)
	f := start(t, objstoretest.NewS3).with(1)
	f.bucket.Calm()
	doomed, other := f.with(1), f.with(1)
	f.fillObjects(3, 100)
	doomed.fillObjects(1, 100)
	held := map[string]bool{f.objects()[0].name: true, doomed.objects()[0].name: true}
	f.bucket.SetFault(objstoretest.When(func(r objstore.Request) bool { return r.Op == objstore.OpDelete && held[r.Name] },
		objstoretest.Fail(objstore.ErrDenied)))
	f.deleteRecords(100)
	f.conn.Request(bt.DeleteTopicsRequest(doomed.topic.Name), 5)
	f.await("a warning", func() bool { return strings.Contains(f.broker.Log(), "no longer needed stay in the store") })

	other.fillObjects(3, 100)
	other.deleteRecords(200)
	other.awaitSwept(200, 300)
	f.conn.Request(bt.DeleteTopicsRequest(other.topic.Name), 5)
	f.await("a deleted topic's objects go", func() bool { return len(other.names()) == 0 })

	f.bucket.SetFault()
	f.awaitSwept(100, 300)
	f.await("the held object goes at last", func() bool { return len(doomed.names()) == 0 })
}

func TestO43ExpiryListsNothing(t *testing.T) {
	bt.Long(t)
	f := start(t, objstoretest.NewS3).with(1)
	f.bucket.Calm()
	count := func(op objstore.Op) (n int) {
		for _, r := range f.bucket.Requests() {
			if ofTopics(op)(r) {
				n++
			}
		}
		return n
	}
	const expiries = 12
	f.fillObjects(expiries+2, 10)
	lists, gets := count(objstore.OpList), count(objstore.OpGet)
	for _, oldest := range f.objects()[:expiries] {
		f.fillObjects(1, 10)
		f.deleteRecords(oldest.End)
		f.awaitDeleted(oldest.name)
	}
	// The three sweeps that begin a leader's epoch may come late.
	lists, gets = count(objstore.OpList)-lists, count(objstore.OpGet)-gets
	if lists > 3 || gets > 0 {
		t.Errorf("%d uploads and expiries took %d listings and %d reads", expiries, lists, gets)
	}
}
