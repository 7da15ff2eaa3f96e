package writable

import (
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"
	"time"

	"millrace/diskio/disktest"
)

func TestOnlyTheStartOfASeriesAwaitsAVerdict(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		var r Refusals
		now := time.Unix(1, 0)

		for range 5 {
			began := now
			for range 1 + random.IntN(20) {
				r.Note(syscall.EROFS, now)
				now = now.Add(time.Duration(random.Int64N(int64(verdictTime))))
				if got, lasted := r.AwaitVerdict(now), now.Sub(began); got != (lasted < verdictTime) {
					t.Fatalf("seed %d: awaits a verdict after %v: %t", seed, lasted, got)
				}
			}
			if first, second := r.Take(), r.Take(); first == nil || second != nil {
				t.Fatalf("seed %d: took %v, and then %v", seed, first, second)
			}
			now = now.Add(verdictTime)
		}
	}
}

func TestCheckReportsAnyRefusalAndLeavesNothing(t *testing.T) {
	for passing := range int64(checkFiles + 1) {
		disk := disktest.New(1)
		disk.Inject(disktest.Fault{Kind: disktest.KindWrite, After: passing, Err: syscall.EDQUOT})

		err := Check(disk, "/check")
		if refused := err != nil && strings.Contains(Explain(err), "raise the quota"); refused != (passing < checkFiles) {
			t.Errorf("with %d writes that pass: %v", passing, err)
		}
		if names, _ := disk.List("/"); len(names) > 0 || disk.Used() > 0 {
			t.Errorf("with %d writes that pass, %v and %d bytes are left", passing, names, disk.Used())
		}
	}
}
