package tier

import (
	"testing"

	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

func TestO61ShareGroupGetsDamagedRecordsFromTheStore(t *testing.T) {
	bt.Long(t)
	f := start(t, objstoretest.NewBucket).with(1)
	f.fillObjects(1, 200)
	f.flip(0, inRecords)
	group, _ := f.broker.NewQueue(t, f.topic)
	bt.Want(t, "records", f.broker.NewShareConsumer(t, group, f.topic).Take(bt.Limit(50)), "0-49#1")
}
