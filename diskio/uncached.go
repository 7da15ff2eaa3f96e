package diskio

import (
	"errors"
	"io"
	"unsafe"

	"golang.org/x/sys/unix"

	"millrace/perf"
)

// Uncached reads a file past the page cache. It sees what the device holds, and evicts nothing that other readers need. Where the
// file system refuses O_DIRECT, it drops the pages that it has brought in. The zero value has no file. It is not safe for
// concurrent use.
//
// It serves background work, and yields (perf.GiveWay) before each read. A goroutine keeps its P, the scheduler's processor, in a
// system call, so the writer that is queued behind it would wait for the device too.
type Uncached struct {
	file   File
	buffer []byte // aligned to BlockBytes; kept from file to file
}

// deviceReader is a file of a simulated disk, whose page cache can differ from its device.
type deviceReader interface {
	ReadDeviceAt(b []byte, pos int64) (int, error)
}

// Open closes the last file and opens another, with O_DIRECT if the file system allows it. Only a *file, which is one of the operating
// system and not of a simulated disk, has that flag.
func (u *Uncached) Open(fsys FS, path string) (err error) {
	u.Close()
	if u.file, err = fsys.OpenReadOnly(path); err != nil {
		u.file = nil
		return err
	}
	if host, ok := u.file.(*file); ok && host.setDirect(true) != nil {
		_ = unix.Fadvise(host.fd.get(), 0, 0, unix.FADV_RANDOM) // Pages that were read ahead would stay behind.
	}
	return nil
}

// Close closes the file, if there is one.
func (u *Uncached) Close() {
	if u.file != nil {
		u.file.Close()
		u.file = nil
	}
}

// Size returns the size of the open file.
func (u *Uncached) Size() (int64, error) { return u.file.Size() }

// ReadAt implements io.ReaderAt. If a direct read fails with EINVAL, this and later reads of the file go through the page cache.
// Such a read drops its range from the cache afterwards, unless all of it was cached before. The file is mapped only to find that
// out.
func (u *Uncached) ReadAt(b []byte, pos int64) (int, error) {
	host, ok := u.file.(*file)
	if !ok {
		if simulated, ok := u.file.(deviceReader); ok {
			return simulated.ReadDeviceAt(b, pos)
		}
		return u.file.ReadAt(b, pos)
	}

	if host.direct {
		n, err := u.readDirect(host, b, pos)
		if !errors.Is(err, unix.EINVAL) || host.setDirect(false) != nil { // The device's blocks may be larger than BlockBytes.
			return n, err
		}
	}

	end := pos + int64(len(b))
	if mapping, err := host.Map(end); err == nil {
		if !mapping.Cached(pos, end) {
			defer unix.Fadvise(host.fd.get(), pos&^(BlockBytes-1), end-pos&^(BlockBytes-1), unix.FADV_DONTNEED)
		}
		_ = mapping.Unmap() // Nothing has used it.
	}
	perf.GiveWay()
	return host.ReadAt(b, pos)
}

// readDirect fills b from any position. O_DIRECT needs aligned addresses, positions and lengths, so it reads whole blocks into
// u.buffer and copies from there.
func (u *Uncached) readDirect(f *file, b []byte, pos int64) (done int, err error) {
	const bufferBytes = 64<<10 + BlockBytes // A producer's fsync waits at the device for the read that is under way.
	if u.buffer == nil {
		// Go's heap does not move, so the slice stays aligned.
		raw := make([]byte, bufferBytes+BlockBytes)
		u.buffer = raw[-uintptr(unsafe.Pointer(&raw[0]))%BlockBytes:][:bufferBytes]
	}

	for done < len(b) {
		skip := int((pos + int64(done)) % BlockBytes)
		size := min((skip+len(b)-done+BlockBytes-1)&^(BlockBytes-1), len(u.buffer))
		perf.GiveWay()
		n, err := unix.Pread(f.fd.get(), u.buffer[:size], pos+int64(done-skip))
		if err == unix.EINTR {
			continue
		} else if err != nil {
			return done, f.fail("read", err)
		} else if n <= skip {
			return done, io.EOF
		}
		done += copy(b[done:], u.buffer[skip:n])
	}
	return done, nil
}
