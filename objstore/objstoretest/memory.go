package objstoretest

import (
	"context"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"millrace/objstore"
)

// memory is a store for the simulation, which has no real directories.
type memory struct {
	mu      sync.Mutex
	objects map[string]storedObject
}

type storedObject struct {
	objstore.Object
	data []byte
}

func (m *memory) Put(_ context.Context, name string, body io.ReaderAt, size int64) (objstore.Object, error) {
	data := make([]byte, size)
	if _, err := io.ReadFull(io.NewSectionReader(body, 0, size), data); err != nil {
		return objstore.Object{}, err
	}
	o := objstore.Object{Name: name, Size: size, Modified: time.Now(), ETag: etagOf(data)}

	m.mu.Lock()
	defer m.mu.Unlock()
	m.objects[name] = storedObject{o, data}
	return o, nil
}

func (m *memory) read(name string) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	o, ok := m.objects[name]
	if !ok {
		return nil, fmt.Errorf("%s: %w", name, objstore.ErrMissing)
	}
	return o.data, nil
}

func (m *memory) GetRange(_ context.Context, name string, position int64, dst []byte) (int, error) {
	data, err := m.read(name)
	if position == objstore.Tail {
		position = int64(max(0, len(data)-len(dst)))
	}
	return copy(dst, data[min(position, int64(len(data))):]), err
}

func (m *memory) List(_ context.Context, prefix, after string) iter.Seq2[objstore.Object, error] {
	return func(yield func(objstore.Object, error) bool) {
		m.mu.Lock()
		objects := maps.Clone(m.objects)
		m.mu.Unlock()
		for _, name := range slices.Sorted(maps.Keys(objects)) {
			if strings.HasPrefix(name, prefix) && name > after && !yield(objects[name].Object, nil) {
				return
			}
		}
	}
}

func (m *memory) Delete(_ context.Context, name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.objects, name)
	return nil
}
