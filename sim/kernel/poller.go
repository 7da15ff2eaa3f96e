package kernel

import (
	"math/rand/v2"
	"runtime"

	"github.com/panjf2000/gnet/v2/pkg/netpoll"
	"golang.org/x/sys/unix"
)

// Poller is epoll, with the methods of gnet's poller that netio uses. Only listeners are level-triggered.
type Poller struct {
	ready []*file
	wake  chan struct{}
}

// OpenPoller is netpoll.OpenPoller.
func OpenPoller() (*Poller, error) { return &Poller{wake: make(chan struct{}, 1)}, nil }

// Close does nothing, since a poller has no descriptor.
func (p *Poller) Close() error { return nil }

// AddRead watches a descriptor. It reports output events too, which a reader has to ignore.
func (p *Poller) AddRead(a *netpoll.PollAttachment, edgeTriggered bool) error {
	return p.AddReadWrite(a, edgeTriggered)
}

// AddReadWrite watches a descriptor.
func (p *Poller) AddReadWrite(a *netpoll.PollAttachment, _ bool) error {
	f := fileOf(a.FD)
	f.poller = p
	if f.socket != nil {
		f.notify(f.socket.events())
	} else if len(f.backlog) > 0 || len(f.readable) > 0 {
		f.notify(unix.EPOLLIN)
	}
	return nil
}

// Delete stops watching a descriptor.
func (p *Poller) Delete(fd int) error {
	f := fileOf(fd)
	f.poller, f.pending = nil, 0
	return nil
}

func (p *Poller) report(f *file, events uint32) {
	if f.pending == 0 {
		p.ready = append(p.ready, f)
	}
	f.pending |= events
	signal(p.wake)
}

// Polling passes events to serve until that returns an error. As with epoll, an event may be for a descriptor that the handler
// of an earlier event has closed.
func (p *Poller) Polling(serve netpoll.PollEventHandler) error {
	setPolls(true)
	defer setPolls(false)
	var batch []unix.EpollEvent
	for {
		<-p.wake
		batch = batch[:0]
		for _, f := range p.ready {
			if f.poller == p && f.pending != 0 {
				batch = append(batch, unix.EpollEvent{Fd: int32(f.fd), Events: f.pending})
				f.pending = 0
			}
		}
		p.ready = p.ready[:0]
		rand.Shuffle(len(batch), func(i, j int) { batch[i], batch[j] = batch[j], batch[i] })
		for _, e := range batch {
			if err := serve(int(e.Fd), e.Events, 0); err != nil {
				return err
			}
		}
		if len(p.wake) > 0 {
			runtime.Gosched() // A busy loop must not keep the turn.
		}
	}
}
