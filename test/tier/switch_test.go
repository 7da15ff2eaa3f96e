package tier

import (
	"fmt"
	"testing"

	"millrace/objstore"
	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

func TestO64RemovedValueIsNotReadAgainAfterASwitchToDelete(t *testing.T) {
	f := startErasing(t)
	f.erase()
	// Without uploads the objects stay as they are, so only the order of renewal and eviction protects the readers.
	f.bucket.SetFault(objstoretest.When(ofTopics(objstore.OpPut), objstoretest.Down()))
	f.mustAlter("cleanup.policy=delete", evictAll)
	f.await("an attempt to renew, or an eviction", func() bool {
		return f.metric("upload_errors_total") > 3 || f.offset(earliestLocal) > 0
	})
	bt.Want(t, "values before the renewal", fmt.Sprint(f.lastValues()), "map[kept:1 ticks:on]")
	bt.Want(t, "local start", f.offset(earliestLocal), 0)

	f.bucket.SetFault()
	f.awaitEvicted()
	for _, r := range f.read(0, 0) {
		bt.Want(t, "a record of the erased key", string(r.Key) == "erased", false)
	}
	f.await("the value has left the store", func() bool { return !f.storeHasSecret() })
}
