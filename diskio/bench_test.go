package diskio_test

import (
	"fmt"
	"testing"

	"golang.org/x/sys/unix"

	"millrace/diskio"
)

// BenchmarkAppend appends one op to each of 16 files per batch, into preallocated blocks. It starts over at 4 MiB, so that it
// measures the calls and the copy rather than the allocation of pages.
func BenchmarkAppend(b *testing.B) {
	const files, wrap = 16, 4 << 20
	for _, size := range []int{4 << 10, 16 << 10, 64 << 10, 256 << 10} {
		for _, backend := range backends {
			b.Run(fmt.Sprintf("%dK/%s", size>>10, backend), func(b *testing.B) {
				disk, dir := openBackend(b, diskio.Options{Backend: backend})
				ops := batchOf(b, disk, dir, files, size)
				for i := range ops {
					_ = ops[i].File.Preallocate(0, wrap)
					for pos := int64(0); pos < wrap; pos += int64(size) {
						ops[i].Pos = pos
						disk.Write(ops[i : i+1])
					}
				}
				checkWritten(b, ops)
				ring, pos, before := ringOf(b, disk), int64(0), processorTime(b)
				b.SetBytes(int64(files * size))
				b.ReportAllocs()
				for b.Loop() {
					for i := range ops {
						ops[i].Pos = pos
					}
					diskio.WriteAndWait(disk, ring, ops)
					pos += int64(size)
					if pos == wrap {
						pos = 0
					}
				}
				b.ReportMetric(float64(processorTime(b)-before)/float64(b.N*files*size), "cpu-s/GB")
				checkWritten(b, ops)
			})
		}
	}
}

// processorTime returns the CPU time of this process, including the kernel's io_uring workers.
func processorTime(b *testing.B) int64 {
	b.Helper()
	var usage unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return usage.Utime.Nano() + usage.Stime.Nano()
}

// BenchmarkSync100 makes 16 KiB in each of 100 files durable.
func BenchmarkSync100(b *testing.B) {
	for _, backend := range backends {
		b.Run(backend, func(b *testing.B) {
			disk, dir := openBackend(b, diskio.Options{Backend: backend})
			ops := batchOf(b, disk, dir, 100, 16<<10)
			syncs := make([]diskio.SyncOp, len(ops))
			for i := range ops {
				syncs[i].File = ops[i].File
				_ = ops[i].File.Preallocate(0, 1<<20)
			}
			round, before := int64(0), processorTime(b)
			for b.Loop() {
				for i := range ops {
					ops[i].Pos = round % 64 * (16 << 10)
				}
				disk.Write(ops)
				disk.Sync(syncs)
				round++
			}
			b.ReportMetric(float64(processorTime(b)-before)/float64(round), "cpu-ns/op")
			checkWritten(b, ops)
			for i := range syncs {
				if syncs[i].Err != nil {
					b.Fatal(syncs[i].Err)
				}
			}
		})
	}
}

// BenchmarkResident checks the residency of 1 MiB that is in the page cache.
func BenchmarkResident(b *testing.B) {
	disk, dir := openBackend(b, diskio.Options{})
	ops := batchOf(b, disk, dir, 1, 1<<20)
	disk.Write(ops)
	checkWritten(b, ops)
	m, err := ops[0].File.Map(1 << 20)
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = m.Unmap() }()
	for b.Loop() {
		if !m.Resident(0, 1<<20) {
			b.Fatal("not resident")
		}
	}
}
