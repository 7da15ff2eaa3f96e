package disktest

import (
	"golang.org/x/sys/unix"

	"millrace/diskio"
	"millrace/internal/sys"
)

// ringBytesMin is low, so that the appends of tests take both paths.
const ringBytesMin = 512

// RingBytesMin implements diskio.FS.
func (d *Disk) RingBytesMin() int64 { return ringBytesMin }

// OpenRing implements diskio.FS. Each write runs on its own goroutine and is subject to faults of KindWrite.
func (d *Disk) OpenRing() (diskio.Ring, error) {
	fd, err := sys.Eventfd()
	if err != nil {
		return nil, err
	}
	return &ring{disk: d, fd: fd, done: make(chan int, diskio.RingSlots)}, nil
}

// WriteThrough implements diskio.FS. It is subject to faults of KindWrite and then of KindSync. It leaves writes at odd blocks to
// the caller, so that tests take both paths.
func (d *Disk) WriteThrough(f diskio.File, b []byte, pos int64) error {
	if pos%diskio.BlockBytes != 0 || len(b)%diskio.BlockBytes != 0 {
		return fail("write through", f.Name(), unix.EINVAL)
	}
	if pos/diskio.BlockBytes%2 == 1 {
		return diskio.ErrUnfinished
	}
	if _, err := f.WriteAt(b, pos); diskio.Short(err) {
		return diskio.ErrUnfinished
	} else if err != nil {
		return err
	}
	return f.Sync()
}

type ring struct {
	disk    *Disk
	fd      int
	started []func()
	done    chan int
}

func (r *ring) FD() int { return r.fd }

func (r *ring) Start(slot int, op *diskio.WriteOp) {
	r.started = append(r.started, func() {
		ops := []diskio.WriteOp{*op}
		r.disk.Write(ops)
		op.Err = ops[0].Err
		r.disk.mu.Lock() // keeps Close from closing the descriptor in the meantime
		defer r.disk.mu.Unlock()
		r.done <- slot
		signal(r.fd)
	})
}

func (r *ring) Submit() {
	for _, write := range r.started {
		go write()
	}
	r.started = nil
}

// Cancel does nothing, since every write has begun.
func (r *ring) Cancel(int) {}

func (r *ring) Reap(wait bool) (slot int, ok bool) {
	drain(r.fd)
	if !wait && len(r.done) == 0 {
		return 0, false
	}
	return <-r.done, true
}

func (r *ring) Close() {
	r.disk.mu.Lock()
	defer r.disk.mu.Unlock()
	_ = sys.Close(r.fd)
}

// EventLoop simulates the loop that drives a ring. Embedding it in a test's sink makes the sink an engine.EventLoop.
type EventLoop struct{}

// Attach calls run on a goroutine of its own after each wake and while fd is readable, until detach.
func (EventLoop) Attach(fd int, run, _ func()) (wake, detach func(), err error) {
	var events [2]int // wake, detach
	for i := range events {
		events[i], err = unix.Eventfd(0, unix.EFD_NONBLOCK|unix.EFD_CLOEXEC)
		if err != nil {
			return nil, nil, err
		}
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		polled := []unix.PollFd{
			{Fd: int32(events[1]), Events: unix.POLLIN},
			{Fd: int32(events[0]), Events: unix.POLLIN},
			{Fd: int32(fd), Events: unix.POLLIN},
		}
		for polled[0].Revents == 0 {
			_, _ = unix.Poll(polled, -1)
			drain(events[0])
			run()
		}
	}()
	return func() { signal(events[0]) }, func() {
		signal(events[1])
		<-ended
		_, _ = unix.Close(events[0]), unix.Close(events[1])
	}, nil
}

func signal(eventFD int) {
	one := [8]byte{0: 1}
	_, _ = sys.Write(eventFD, one[:])
}

func drain(eventFD int) {
	var count [8]byte
	_, _ = sys.Read(eventFD, count[:])
}
