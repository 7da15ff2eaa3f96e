package protocol

import (
	"testing"

	bt "millrace/test/brokertest"
)

func TestT50OnlyTheHangingTransactionIsAborted(t *testing.T) {
	bt.Long(t)
	settings := map[string]string{}
	b := bt.Start(t, settings)
	b.SkipOnKafka(t, "its cluster state is replaced")
	lost := &bt.Transactor{Topic: b.NewTopic(t, 1, nil)}
	b.HangTransaction(t, lost.Topic)
	live := bt.Dial(t, b.Addr).NewTransactor(b.NewTopic(t, 1, nil))
	codes(t, "live", "[0 0]", live.Init(600_000), live.Produce(12, "live"))
	b.Stop(t)
	settings["transaction.max.timeout.ms"] = "1000"
	b.Restart(t)
	lost.Conn, live.Conn = bt.Dial(t, b.Addr), bt.Dial(t, b.Addr)
	bt.Eventually(t, "the hanging one is aborted", func() bool {
		return committed(t, lost) == "2 batches, stable 2, high 2, aborted from [0]"
	})
	codes(t, "the live one commits", "[0 0]", live.Produce(12, "more"), live.End(5, true))
	live.AwaitState("CompleteCommit")
	bt.Want(t, "live", committed(t, live), "3 batches, stable 3, high 3, aborted from []")
}

func TestT50NextTransactionDoesNotEndTheHangingOne(t *testing.T) {
	b := bt.Start(t, nil)
	b.SkipOnKafka(t, "its cluster state is replaced")
	topic := b.NewTopic(t, 1, nil)
	x := b.HangTransaction(t, topic)
	x.Conn = bt.Dial(t, b.Addr)
	codes(t, "the next", "[0 0 0]", x.Init(60_000), x.Produce(12, "next"), x.End(5, true))
	x.AwaitState("CompleteCommit")
	bt.Want(t, "afterwards", committed(t, x), "4 batches, stable 4, high 4, aborted from [0]")
}
