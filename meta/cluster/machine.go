package cluster

import (
	"fmt"
	"hash/maphash"
	"io"
	"slices"
	"sync"
	"sync/atomic"

	iradix "github.com/hashicorp/go-immutable-radix/v2"

	"millrace/internal/fields"
)

// TopicChange describes the change to one topic. Old is nil for a new topic, and New is nil for a deleted one.
type TopicChange struct {
	Old, New *Topic
}

// Delta describes the changes that one command made.
type Delta struct {
	Image         *Image // The image after the change.
	Topics        []TopicChange
	Brokers       bool
	BrokerConfigs bool
	GroupConfigs  bool
	Quotas        bool
	Users         bool
	ACLs          bool
}

// Machine is the replicated state machine. Apply, and what Load returns, must be called from a single goroutine; all else is safe
// for concurrent use.
type Machine struct {
	image atomic.Pointer[Image]

	mu        sync.Mutex // held while a change is published, so that a new listener misses none
	listeners []func(Delta)
}

// NewMachine returns a machine with an empty image.
func NewMachine() *Machine {
	m := &Machine{}
	m.image.Store(emptyImage())
	return m
}

func emptyImage() *Image {
	return &Image{
		Level:   LevelAlone,
		seed:    maphash.MakeSeed(),
		ordered: wrapTree(iradix.New[*Topic]()),
		tiers:   wrapTree(iradix.New[Tier]()),
	}
}

// Image returns the newest image. It is never nil and costs one atomic load.
func (m *Machine) Image() *Image { return m.image.Load() }

// OnChange registers a listener. f is called once before OnChange returns, with a Delta that reports all existing state as new.
// It is then called for each change, on the applying goroutine, after the image is published and before the proposer is
// answered. All other commands wait meanwhile, so f must not wait for a disk or the network. It must not call OnChange.
func (m *Machine) OnChange(f func(Delta)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	i := m.Image()
	f(difference(emptyImage(), i))
	m.listeners = append(m.listeners, f)
}

// Between calls f with the latest image while no change is being published, so all listeners have processed that image. f must
// not block for long and must not call OnChange.
func (m *Machine) Between(f func(*Image)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f(m.Image())
}

func (m *Machine) publish(d Delta) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.image.Store(d.Image)
	for _, f := range m.listeners {
		f(d)
	}
}

// Apply applies one encoded command; see meta.Machine. A command of an unknown kind or version is an
// error.
func (m *Machine) Apply(command []byte) ([]byte, error) {
	c, err := ParseCommand(command)
	if err != nil {
		return nil, err
	}

	t := newTransaction(m.Image())
	result := c.apply(t)
	m.publish(t.commit())
	return result, nil
}

// View returns the current image as a snapshot; see meta.Machine. It is encoded in one piece, which is far smaller than the image.
func (m *Machine) View() io.WriterTo {
	i := m.Image()
	return fields.View(func(w *fields.Writer) { w.B = appendImage(w.B, i) })
}

// Load decodes a snapshot; see meta.Machine. install replaces the state and notifies the listeners of the difference.
func (m *Machine) Load(snapshot []byte) (install func(), err error) {
	i, err := parseImage(snapshot)
	if err != nil {
		return nil, fmt.Errorf("restore cluster state: %w", err)
	}

	// The images are compared here, so that install is quick unless a command was applied meanwhile.
	before := m.Image()
	d := difference(before, i)
	return func() {
		if now := m.Image(); now != before {
			d = difference(now, i)
		}
		m.publish(d)
	}, nil
}

// difference compares whole images, for a restore or a new listener. It may report a change where the contents are equal.
func difference(from, to *Image) Delta {
	d := Delta{
		Image:         to,
		Brokers:       !slices.Equal(from.brokers, to.brokers),
		BrokerConfigs: len(from.brokerConfigs)+len(to.brokerConfigs) > 0,
		GroupConfigs:  len(from.groupConfigs)+len(to.groupConfigs) > 0,
		Quotas:        len(from.quotas)+len(to.quotas) > 0,
		Users:         len(from.users)+len(to.users) > 0,
		ACLs:          len(from.acls)+len(to.acls) > 0,
	}

	from.Topics(func(old *Topic) bool {
		if now := to.TopicByID(old.ID); now != old {
			d.Topics = append(d.Topics, TopicChange{Old: old, New: now})
		}
		return true
	})
	to.Topics(func(now *Topic) bool {
		if from.TopicByID(now.ID) == nil {
			d.Topics = append(d.Topics, TopicChange{New: now})
		}
		return true
	})
	return d
}
