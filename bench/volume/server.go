package volume

import (
	"context"
	"fmt"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

const (
	serveArgument = "serve-volume"
	fileName      = "disk"
	// creditMax is the idle time that a device may save up. It makes up for sleeps that take too long.
	creditMax = 2 * time.Millisecond
)

// ServeIfAsked must be called first in main. In the process that Mount has started, it serves the volume and exits.
func ServeIfAsked() {
	if len(os.Args) != 3 || os.Args[1] != serveArgument {
		return
	}
	if err := serve(os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, "volume:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

// serve takes a speed from each line of the standard input, until that ends.
func serve(dir string) error {
	content, err := unix.Mmap(-1, 0, sizeBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_NORESERVE)
	if err != nil {
		return err
	}
	_ = unix.Madvise(content, unix.MADV_HUGEPAGE) // It only saves page faults.
	root, d := new(fs.Inode), &device{content: content}
	_, err = fs.Mount(dir, root, &fs.Options{
		MountOptions: fuse.MountOptions{DirectMountStrict: true, MaxWrite: 1 << 20, DisableXAttrs: true},
		AttrTimeout:  new(time.Hour),
		OnAdd: func(ctx context.Context) {
			root.AddChild(fileName, root.NewPersistentInode(ctx, d, fs.StableAttr{}), false)
		},
	})
	if err != nil {
		return err
	}
	fmt.Println("ready")
	for s := (Speed{}); ; {
		if _, err := fmt.Scanln(&s.BytesPerSecond, &s.IOPS); err != nil {
			return unix.Unmount(dir, unix.MNT_DETACH)
		}
		d.mu.Lock()
		d.speed = s
		d.mu.Unlock()
	}
}

// device is the one file of the server.
type device struct {
	fs.Inode
	content []byte

	mu     sync.Mutex
	speed  Speed
	freeAt time.Time
}

// book queues a request, and returns when it is complete.
func (d *device) book(now time.Time, bytes int) time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.speed == (Speed{}) {
		return now
	}
	if earliest := now.Add(-creditMax); d.freeAt.Before(earliest) {
		d.freeAt = earliest
	}
	d.freeAt = d.freeAt.Add(time.Duration(max(float64(bytes)/d.speed.BytesPerSecond, 1/d.speed.IOPS) * float64(time.Second)))
	return d.freeAt
}

// sleepUntil bypasses Go's timers, which round up to a millisecond.
func sleepUntil(at time.Time) {
	for left := time.Until(at); left > 0; left = time.Until(at) {
		_ = unix.Nanosleep(new(unix.NsecToTimespec(int64(left))), nil) // After a signal, the loop goes on.
	}
}

// Getattr implements fs.NodeGetattrer.
func (d *device) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	out.Mode, out.Size = 0o600, sizeBytes
	return 0
}

// Open implements fs.NodeOpener. The page cache must not serve the file.
func (d *device) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, fuse.FOPEN_DIRECT_IO, 0
}

// Read implements fs.NodeReader.
func (d *device) Read(_ context.Context, _ fs.FileHandle, into []byte, at int64) (fuse.ReadResult, syscall.Errno) {
	sleepUntil(d.book(time.Now(), len(into)))
	return fuse.ReadResultData(d.content[min(at, sizeBytes):min(at+int64(len(into)), sizeBytes)]), 0
}

// Write implements fs.NodeWriter.
func (d *device) Write(_ context.Context, _ fs.FileHandle, b []byte, at int64) (uint32, syscall.Errno) {
	defer sleepUntil(d.book(time.Now(), len(b)))
	return uint32(copy(d.content[min(at, sizeBytes):], b)), 0
}

// Fsync implements fs.NodeFsyncer.
func (d *device) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno { return 0 }
