package bench

import (
	"bytes"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
	"golang.org/x/sys/unix"

	"millrace/perf"
)

// BenchmarkFloor measures the kernel's cost for a broker's I/O alone, which bounds what any broker can reach on this host in
// the equivalents of P1, P5, P7, L1, F1 and F2. The server is one thread on the first CPU and the client one on the second,
// with blocking calls on one connection. In the checked variants the server also does the minimum that a broker with its own
// storage format must: it verifies the incoming checksum, copies the data once and computes the outgoing checksum.
func BenchmarkFloor(b *testing.B) {
	b.Run("produce/bare", func(b *testing.B) { floorProduce(b, floorLoad{frame: 100 << 10}) })
	b.Run("produce/checked", func(b *testing.B) { floorProduce(b, floorLoad{frame: 100 << 10, checked: true}) })
	b.Run("produce/replicated", func(b *testing.B) { floorProduce(b, floorLoad{frame: 100 << 10, checked: true, followers: 2}) })
	b.Run("produce/replicated-tls", func(b *testing.B) {
		floorProduce(b, floorLoad{frame: 100 << 10, checked: true, followers: 2, encrypted: true})
	})
	b.Run("produce/lz4", func(b *testing.B) { floorProduce(b, floorLoad{frame: 100 << 10, checked: true, unpack: unpackLZ4}) })
	b.Run("produce/zstd", func(b *testing.B) {
		floorProduce(b, floorLoad{frame: 100 << 10, checked: true, codec: "zstd", unpack: unpackZstd(b)})
	})
	b.Run("produce/synced", func(b *testing.B) { floorProduce(b, floorLoad{frame: 10 << 10, synced: true}) })
	b.Run("fetch/read", func(b *testing.B) { floorFetch(b, false, false) })
	b.Run("fetch/checked", func(b *testing.B) { floorFetch(b, false, true) })
	b.Run("fetch/sendfile", func(b *testing.B) { floorFetch(b, true, false) })
	b.Run("latency", func(b *testing.B) { floorLatency(b) })
	b.Run("latency/beside-cold-reader", func(b *testing.B) {
		defer readCold(b)()
		floorLatency(b)
	})
}

// floorLoad describes the requests and how the server processes them.
type floorLoad struct {
	frame   int // bytes of a request, and of what is written for it
	checked bool
	codec   string // Requests are compressed with this codec or as one LZ4 block.
	unpack  func(packed, plain []byte) (int, error)
	synced  bool

	followers int
	encrypted bool // between the replicas
}

// pack compresses with a codec of clients, or as one block of LZ4.
func pack(b *testing.B, plain []byte, codec string) []byte {
	b.Helper()
	if codec != "" {
		compress, err := compressor(codec)
		if err != nil {
			b.Fatal(err)
		}
		packed, _ := compress(plain)
		return packed
	}
	packed := make([]byte, lz4.CompressBlockBound(len(plain)))
	n, err := lz4.CompressBlock(plain, packed, nil)
	if err != nil {
		b.Fatal(err)
	}
	return packed[:n]
}

func unpackLZ4(packed, plain []byte) (int, error) { return lz4.UncompressBlock(packed, plain) }

func unpackZstd(b *testing.B) func(packed, plain []byte) (int, error) {
	d, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1))
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(d.Close)
	return func(packed, plain []byte) (int, error) {
		out, err := d.DecodeAll(packed, plain[:0])
		return len(out), err
	}
}

// floorProduce receives requests like those of P1, P5 or P7, a window at a time, and writes them to a file.
func floorProduce(b *testing.B, load floorLoad) {
	const window = 4
	b.SetBytes(int64(load.frame))
	f := warmFile(b, int64(b.N)*int64(load.frame))
	followers := make([]*floorFollower, load.followers)
	for i := range followers {
		followers[i] = newFloorFollower(b, load)
	}
	request := make([]byte, load.frame)
	if load.unpack != nil {
		c, err := newContent(100, 1<<10, "") // as P5 has it
		if err != nil {
			b.Fatal(err)
		}
		request = pack(b, c.batch[:load.frame], load.codec)
	}
	b.ResetTimer()
	used := measureServer(b, func(conn int) {
		buf, stored, plain := make([]byte, window*len(request)), make([]byte, window*load.frame), make([]byte, load.frame)
		for done := 0; done < b.N; {
			n := min(window, b.N-done)
			receive(b, conn, buf[:n*len(request)])
			write := stored[:n*load.frame]
			for i := range n {
				came, goes := buf[i*len(request):][:len(request)], write[i*load.frame:][:load.frame]
				if load.checked {
					_ = perf.CRC32C(came)
				}
				if load.unpack != nil {
					must(b, load.frame, func() (int, error) { return load.unpack(came, plain) })
					came = plain
				}
				if load.checked {
					copy(goes, came)
					_ = perf.CRC32C(goes)
				}
				for _, follower := range followers {
					follower.replicate(goes)
				}
			}
			if !load.checked {
				write = buf[:len(write)]
			}
			must(b, len(write), func() (int, error) { return unix.Pwrite(f, write, int64(done)*int64(load.frame)) })
			if load.synced {
				must(b, 0, func() (int, error) { return 0, unix.Fdatasync(f) })
			}
			done += n
			must(b, 64, func() (int, error) { return unix.Write(conn, buf[:64]) })
		}
	}, func(conn int) {
		buf := bytes.Repeat(request, window)
		for left := b.N; left > 0; {
			n := min(window, left)
			for sent := 0; sent < n*len(request); {
				sent += must(b, 0, func() (int, error) { return unix.Write(conn, buf[sent:n*len(request)]) })
			}
			receive(b, conn, buf[:64])
			left -= n
		}
	})
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "requests/s")
	reportUsed(b, used, int64(b.N)*int64(load.frame))
}

// floorFetch sends a cached file in replies of 1 MiB, one per request. In the checked variant, the read is the one copy.
func floorFetch(b *testing.B, sendfile, checked bool) {
	const answer, size = 1 << 20, 64 << 20
	b.SetBytes(answer)
	f := warmFile(b, size)
	must(b, size, func() (int, error) { return unix.Pwrite(f, make([]byte, size), 0) })
	b.ResetTimer()
	used := measureServer(b, func(conn int) {
		buf := make([]byte, answer)
		for i := range b.N {
			receive(b, conn, buf[:64])
			at := int64(i) * answer % size
			if !sendfile {
				must(b, answer, func() (int, error) { return unix.Pread(f, buf, at) })
			}
			for batch := range slices.Chunk(buf, 100<<10) {
				if checked {
					_ = perf.CRC32C(batch) + perf.CRC32C(batch)
				}
			}
			for sent := 0; sent < answer; {
				sent += must(b, 0, func() (int, error) {
					if sendfile {
						return unix.Sendfile(conn, f, &at, answer-sent)
					}
					return unix.Write(conn, buf[sent:])
				})
			}
		}
	}, func(conn int) {
		buf := make([]byte, answer)
		for range b.N {
			must(b, 64, func() (int, error) { return unix.Write(conn, buf[:64]) })
			receive(b, conn, buf)
		}
	})
	reportUsed(b, used, int64(b.N)*answer)
}

// floorLatency answers requests on L1's schedule.
func floorLatency(b *testing.B) {
	const frame, rate = 10 << 10, 2000
	f := warmFile(b, int64(b.N)*frame)
	took := make([]time.Duration, 0, b.N)
	b.ResetTimer()
	used := measureServer(b, func(conn int) {
		buf := make([]byte, frame)
		for i := range b.N {
			receive(b, conn, buf)
			must(b, frame, func() (int, error) { return unix.Pwrite(f, buf, int64(i)*frame) })
			must(b, 64, func() (int, error) { return unix.Write(conn, buf[:64]) })
		}
	}, func(conn int) {
		buf := make([]byte, frame)
		due := time.Now()
		for range b.N {
			due = due.Add(time.Second / rate)
			for left := time.Until(due); left > 0; left = time.Until(due) {
				spec := unix.NsecToTimespec(int64(left))
				_ = unix.Nanosleep(&spec, nil) // The loop checks the time again.
			}
			must(b, frame, func() (int, error) { return unix.Write(conn, buf) })
			receive(b, conn, buf[:64])
			took = append(took, time.Since(due))
		}
	})
	slices.Sort(took)
	b.ReportMetric(float64(used.Microseconds())/float64(b.N), "cpu-us/request")
	b.ReportMetric(float64(took[len(took)/2].Microseconds())/1000, "ms-p50")
	b.ReportMetric(float64(took[len(took)*99/100].Microseconds())/1000, "ms-p99")
}

// readCold sends an uncached file, 1 MiB at a time, from another thread on the first CPU to one on the second, until the
// returned function is called.
func readCold(b *testing.B) (stop func()) {
	const answer, size = 1 << 20, 256 << 20
	path := filepath.Join(b.TempDir(), "cold")
	if err := os.WriteFile(path, make([]byte, size), 0o600); err != nil {
		b.Fatal(err)
	}
	f, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC|unix.O_DIRECT, 0) // past the page cache
	if err != nil {
		b.Skip("the file system has no direct reads: ", err)
	}
	var over atomic.Bool
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		defer unix.Close(f)
		measureServer(b, func(conn int) {
			buf, err := unix.Mmap(-1, 0, answer, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON) // aligned
			if err != nil {
				b.Error(err)
				return
			}
			defer unix.Munmap(buf)
			for at := int64(0); ; at = (at + answer) % size {
				receive(b, conn, buf[:1])
				if buf[0] != 0 {
					return
				}
				must(b, answer, func() (int, error) { return unix.Pread(f, buf, at) })
				for sent := 0; sent < answer; {
					sent += must(b, 0, func() (int, error) { return unix.Write(conn, buf[sent:]) })
				}
			}
		}, func(conn int) {
			buf := make([]byte, answer)
			for !over.Load() {
				must(b, 1, func() (int, error) { return unix.Write(conn, []byte{0}) })
				receive(b, conn, buf)
			}
			must(b, 1, func() (int, error) { return unix.Write(conn, []byte{1}) })
		})
	}()
	return func() {
		over.Store(true)
		<-ended
	}
}

func reportUsed(b *testing.B, used time.Duration, bytes int64) {
	b.ReportMetric(used.Seconds()/(float64(bytes)/1e9), "cpu-s/GB")
}

// warmFile returns a new preallocated file, and keeps memory warm for its page cache.
func warmFile(b *testing.B, size int64) int {
	b.Helper()
	pages := NewWarmPages()
	b.Cleanup(pages.Close)
	if err := pages.Hold(b.Context(), size+size/2+1<<30); err != nil {
		b.Fatal(err)
	}
	f, err := unix.Open(filepath.Join(b.TempDir(), "file"), unix.O_CREAT|unix.O_RDWR|unix.O_CLOEXEC, 0o600)
	if err == nil {
		err = unix.Fallocate(f, 0, 0, size)
	}
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { unix.Close(f) })
	return f
}

func threadCPU() time.Duration {
	var used unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_THREAD, &used)
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}

// measureServer runs both ends of a connection, each on its own thread and CPU, and returns the server's CPU time.
func measureServer(b *testing.B, server, client func(conn int)) time.Duration {
	b.Helper()
	listener, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err == nil {
		err = unix.Bind(listener, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}})
	}
	if err == nil {
		err = unix.Listen(listener, 1)
	}
	if err != nil {
		b.Fatal(err)
	}
	defer unix.Close(listener)
	address, _ := unix.Getsockname(listener)
	conn, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err == nil {
		err = unix.Connect(conn, address)
	}
	if err != nil {
		b.Fatal(err)
	}
	defer unix.Close(conn)
	peer, _, err := unix.Accept(listener)
	if err != nil {
		b.Fatal(err)
	}
	defer unix.Close(peer)
	for _, fd := range []int{conn, peer} {
		_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NODELAY, 1)
	}
	run := func(cpu int, end func(conn int), conn int) <-chan time.Duration {
		ended := make(chan time.Duration, 1)
		go func() {
			defer close(ended)
			runtime.LockOSThread() // and never unlocked: the thread ends, and its affinity with it
			var set unix.CPUSet
			set.Set(cpu)
			_ = unix.SchedSetaffinity(0, &set) // with one processor only, both share it
			before := threadCPU()              // The thread may have run other goroutines.
			end(conn)
			ended <- threadCPU() - before
		}()
		return ended
	}
	serves, asks := run(0, server, peer), run(1, client, conn)
	<-asks
	return <-serves
}

// receive fills the buffer.
func receive(b *testing.B, conn int, buf []byte) int {
	for got := 0; got < len(buf); {
		n := must(b, 0, func() (int, error) { return unix.Read(conn, buf[got:]) })
		if n == 0 {
			b.Error("the connection ended")
			runtime.Goexit()
		}
		got += n
	}
	return len(buf)
}

// must retries an interrupted system call. It fails on an error, or if want is set and the call transfers less.
func must(b *testing.B, want int, call func() (int, error)) int {
	for {
		n, err := call()
		if err == unix.EINTR {
			continue
		}
		if err != nil || want > 0 && n != want {
			b.Errorf("%d of %d: %v", n, want, err)
			runtime.Goexit()
		}
		return n
	}
}
