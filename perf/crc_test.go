package perf

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"testing"

	"golang.org/x/sys/unix"

	"millrace/perf/perftest"
)

func randomFenced(t testing.TB, n int) []byte {
	b := perftest.Fenced(t, n)
	rand.NewChaCha8([32]byte{1}).Read(b)
	return b
}

func TestCRC32COfEveryLength(t *testing.T) {
	src, dst := randomFenced(t, 3*KernelBytesMax), perftest.Fenced(t, 3*KernelBytesMax)
	f := func(dst, src []byte) {
		t.Helper()
		seed := uint32(len(src)) * 2654435761
		want := crc32.Update(seed, castagnoli, src)
		clear(dst)
		got := [...]uint32{UpdateCRC32C(seed, src), UpdateFarCRC32C(seed, src), updateTouching(seed, src), CopyCRC32C(seed, dst, src)}
		if got != [...]uint32{want, want, want, want} || !bytes.Equal(dst, src) {
			t.Fatalf("%d bytes: %08x, want %08x; copied: %v", len(src), got, want, bytes.Equal(dst, src))
		}
	}
	ranges := [][2]int{
		{0, 9000}, {copyBytesMax - 40, copyBytesMax + 300}, {KernelBytesMax - 2, KernelBytesMax + 2}, {len(src) - 2, len(src)},
	}
	for _, lengths := range ranges {
		for n := lengths[0]; n <= lengths[1]; n++ {
			f(dst[:n], src[:n])
			f(dst[len(dst)-n:], src[len(src)-n:])
		}
	}
}

// checkCopier builds dst from runs of src and other bytes. Every four bytes of plan encode two gaps and the length of a run.
func checkCopier(t *testing.T, dst, src, plan []byte) {
	var c Copier
	c.Reset(1, 0, 2, 0)
	to, from := 0, 0
	for ; len(plan) >= 4; plan = plan[4:] {
		dstGap, srcGap, n := int(plan[0])<<(plan[0]&3), int(plan[1])<<(plan[1]&3), int(plan[2])<<(plan[3]&7)+int(plan[3]>>3)
		if to+dstGap+n > len(dst) || from+srcGap+n > len(src) {
			break
		}
		to, from = to+copy(dst[to:], src[n:n+min(dstGap, len(src)-n)]), from+srcGap
		c.Copy(dst, to, src, from, n)
		if !bytes.Equal(dst[to:to+n], src[from:from+n]) {
			t.Fatalf("run of %d bytes at %d is not copied", n, from)
		}
		to, from = to+n, from+n
	}
	dstSum, srcSum := c.Sums(dst[:to], src[:from])
	if want := crc32.Update(1, castagnoli, dst[:to]); dstSum != want {
		t.Fatalf("destination: %08x, want %08x", dstSum, want)
	}
	if want := crc32.Update(2, castagnoli, src[:from]); srcSum != want {
		t.Fatalf("source: %08x, want %08x", srcSum, want)
	}
}

func FuzzCopier(f *testing.F) {
	src, dst := randomFenced(f, 256<<10), perftest.Fenced(f, 256<<10)
	r := rand.NewChaCha8([32]byte{3})
	for i := range 200 {
		plan := make([]byte, i)
		r.Read(plan)
		f.Add(plan)
	}
	f.Fuzz(func(t *testing.T, plan []byte) { checkCopier(t, dst, src, plan) })
}

func FuzzCRC32C(f *testing.F) {
	f.Add(uint32(7), []byte("123456789"), uint8(0))
	f.Add(uint32(0), bytes.Repeat([]byte{0xff, 0, 3}, 50), uint8(100))
	f.Fuzz(func(t *testing.T, seed uint32, b []byte, repeats uint8) {
		b = bytes.Repeat(b, 1+int(repeats))
		if got, want := UpdateCRC32C(seed, b), crc32.Update(seed, castagnoli, b); got != want {
			t.Fatalf("%d bytes: %08x, want %08x", len(b), got, want)
		}
	})
}

// Readers of segments rely on SIGBUS becoming a panic with an address.
func TestKernelsPanicOnFileThatWasCut(t *testing.T) {
	const size = 256 << 10
	file, err := os.Create(filepath.Join(t.TempDir(), "cut"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if err := file.Truncate(size / 2); err != nil {
		t.Fatal(err)
	}
	mapped, err := unix.Mmap(int(file.Fd()), 0, size, unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Munmap(mapped)
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	f := func(name string, read func()) {
		defer func() {
			if _, ok := recover().(interface{ Addr() uintptr }); !ok {
				t.Errorf("%s: no fault", name)
			}
		}()
		read()
	}
	f("checksum", func() { CRC32C(mapped) })
	f("copy", func() { CopyCRC32C(0, make([]byte, size), mapped) })
}

func TestPathsOfOtherCPUs(t *testing.T) {
	if path, isChild := os.LookupEnv("WANTED_PATH"); isChild {
		if ChecksumPath() != path || HasRecordKernels() {
			t.Fatalf("GODEBUG leaves the path %s, want %s", ChecksumPath(), path)
		}
		return
	}
	for path, debug := range map[string]string{"vector128": "cpu.avx2=off", "portable": "cpu.avx2=off,cpu.pclmulqdq=off"} {
		if !narrowCRC || path == ChecksumPath() {
			continue // The other tests cover this CPU's own path.
		}
		cmd := exec.Command(os.Args[0], "-test.run=CRC32C|Copier|Kernels|OtherCPUs")
		cmd.Env = append(os.Environ(), "GODEBUG="+debug, "WANTED_PATH="+path)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", path, err, out)
		}
	}
}

// BenchmarkCRC32C checksums blocks of 64 KiB: either the same one repeatedly, or all blocks of a buffer larger than the CPU
// caches.
func BenchmarkCRC32C(b *testing.B) {
	const block = 64 << 10
	memory, dst := make([]byte, 512<<20), make([]byte, block)
	for i := range memory {
		memory[i] = byte(i * 7)
	}
	f := func(name string, work func(src []byte)) {
		for _, size := range []int{block, len(memory)} {
			b.Run(fmt.Sprintf("%s/%dKiB", name, size>>10), func(b *testing.B) {
				b.SetBytes(block)
				for at := 0; b.Loop(); at = (at + block) % size {
					work(memory[at : at+block])
				}
			})
		}
	}
	f("library", func(src []byte) { crc32.Update(0, castagnoli, src) })
	f("checksum", func(src []byte) { UpdateFarCRC32C(0, src) })
	f("copy", func(src []byte) { copy(dst, src) })
	f("fused", func(src []byte) { CopyCRC32C(0, dst, src) })
}
