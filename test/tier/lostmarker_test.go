package tier

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

func TestV130DownloadPastALostObjectServesNoAbortedRecord(t *testing.T) {
	bt.Long(t)
	f := start(t, objstoretest.NewBucket).with(1, "cleanup.policy=compact", "unclean.leader.election.enable=true")
	send := func(x *bt.Transactor, value string) { bt.Want(t, "produce", x.Produce(12, value), bt.ErrNone) }

	// The second transaction holds the first upload back, so that the abort marker gets into the next object.
	x, second := f.conn.NewTransactor(f.topic), f.conn.NewTransactor(f.topic)
	send(x, "aborted")
	send(second, "lost")
	bt.Want(t, "abort", x.End(5, false), bt.ErrNone)
	f.await("the first record is uploaded", func() bool { return len(f.objects()) == 1 })
	bt.Want(t, "commit", second.End(5, true), bt.ErrNone)
	f.awaitSwept(0, 4)
	send(x, "committed")
	bt.Want(t, "commit", x.End(5, true), bt.ErrNone)
	f.awaitSwept(0, 6)
	f.awaitUploaded()

	f.broker.Kill(t)
	segments, _ := filepath.Glob(fmt.Sprintf("%s/%x-0/*.msg", f.broker.DataDir, f.topic.ID))
	bt.Want(t, "loss", errors.Join(os.Truncate(segments[0], 200), f.bucket.Store.Delete(t.Context(), f.objects()[1].name)), nil)
	f.broker.Restart(t)
	f.use(f.broker)
	f.awaitServed()
	bt.Want(t, "values", values(f.read(0, 1)), "committed")
}
