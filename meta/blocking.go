package meta

import (
	"io"

	"millrace/internal/fields"
)

// viewer is a Machine whose state can be encoded and decoded beside the Raft goroutine.
type viewer interface {
	View() io.WriterTo
	Load(state []byte) (install func(), err error)
}

// blocker is a Machine that encodes and decodes its state on the Raft goroutine.
type blocker interface {
	Snapshot(dst []byte) ([]byte, error)
	Restore(state []byte) error
}

func viewOf(m Machine) io.WriterTo {
	if v, ok := m.(viewer); ok {
		return v.View()
	}
	state, _ := m.(blocker).Snapshot(nil) // No machine fails here.
	return fields.View(func(w *fields.Writer) { w.B = append(w.B, state...) })
}

func loadInto(m Machine, state []byte) (func() error, error) {
	if v, ok := m.(viewer); ok {
		install, err := v.Load(state)
		return func() error { install(); return nil }, err
	}
	return func() error { return m.(blocker).Restore(state) }, nil
}
