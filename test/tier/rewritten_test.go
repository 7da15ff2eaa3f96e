package tier

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"millrace/engine/ondisk"
	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

// repairByRewrite removes the first segment of each node in turn, and waits until a next generation has replaced it.
func (r replicated) repairByRewrite(nodes []*bt.Node) {
	r.Helper()
	for _, n := range nodes {
		paths, _ := filepath.Glob(fmt.Sprintf("%s/%x-0/*.msg", n.DataDir, r.topic.ID))
		first := slices.Min(paths)
		n.Stop(r)
		bt.Want(r.T, "remove", os.Remove(first), nil)
		n.Restart(r)
		r.follow(n, bt.InSync)
		r.await("the segment is repaired", func() bool {
			_, err := os.Stat(strings.TrimSuffix(first, ".msg") + "-2.msg")
			return err == nil
		})
	}
}

func TestRepairedSegmentIsEvictedWhileUploadsAreStopped(t *testing.T) {
	r := startReplicated(t, objstoretest.NewS3, []int32{1, 2})
	end := r.fillObjects(2, 1000)
	r.mustAlter(copyOff)
	replicas := r.cluster.Nodes[:2]
	r.repairByRewrite(replicas)

	r.mustAlter(evictAll)
	r.awaitEvictedOn(replicas)
	r.wantLog(0, end)
}

// Such a segment counts as compacted, so the log must be compared with the store first.
func TestSegmentThatAnEarlierReleaseRewroteIsEvictedWhileUploadsAreStopped(t *testing.T) {
	f := start(t, objstoretest.NewS3).with(1)
	end := f.fillObjects(2, 1000)
	f.mustAlter(copyOff)

	f.restart(func(t testing.TB) {
		f.broker.Stop(t)
		first := slices.Min(f.segments(""))
		b, err := os.ReadFile(first)
		bt.Want(f.T, "read", err, nil)
		var h ondisk.SegmentHeader
		bt.Want(f.T, "parse", h.Parse(b), nil)
		h.Generation++
		h.Put(b)
		bt.Want(f.T, "write", os.WriteFile(filepath.Join(filepath.Dir(first), ondisk.SegmentFileName(h.Number, h.Generation)), b, 0o644), nil)
		bt.Want(f.T, "remove", os.Remove(first), nil) // The start then rebuilds its record of the segments.
	})

	f.mustAlter(evictAll)
	f.awaitEvicted()
	f.wantLog(0, end)
}
