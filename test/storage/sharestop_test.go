package storage

import (
	"testing"

	bt "millrace/test/brokertest"
)

func TestW54StopOfTheBrokerCountsNoDelivery(t *testing.T) {
	b := startWithLongLocks(t)
	topic := b.NewTopic(t, 1, nil)
	group, _ := b.NewQueue(t, topic, "share.delivery.count.limit=2")
	a := b.NewShareConsumer(t, group, topic)
	a.MustProduce(topic, 0, bt.Numbered(0, 1))
	wantShare(t, "0-0#1, ok, 0-0#2", a.Take(), a.Ack("0r"), a.Take())
	for range 3 {
		b.Stop(t)
		b.Restart(t)
		a = b.NewShareConsumer(t, group, topic)
		if got := a.Offset(); got != "start 0 lag 1" {
			t.Fatalf("the record is given up: %s", got)
		}
		wantShare(t, "0-0#2", a.Take())
	}
}
