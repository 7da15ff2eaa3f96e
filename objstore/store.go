package objstore

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"iter"
	"strings"
	"time"
)

// Store holds objects under names whose parts are separated by slashes. It is safe for concurrent use. Every error wraps
// one of this package's sentinels or the context's error, and holds no secret.
type Store interface {
	// Put stores the first size bytes of body, durably and atomically. It succeeds only with proof that the store has those
	// bytes, and returns the object as a listing will show it. A store with ETags leaves out the time. After an error, the object
	// may still exist.
	Put(ctx context.Context, name string, body io.ReaderAt, size int64) (Object, error)
	// GetRange fills dst from the given position of the object or, if position is Tail, with the object's last bytes. It
	// returns fewer than len(dst) bytes only if the object has no more.
	GetRange(ctx context.Context, name string, position int64, dst []byte) (n int, err error)
	// List yields the objects under prefix whose names are greater than after, in byte order of their names. prefix must be
	// empty or end in a slash. Nothing is yielded after an error.
	List(ctx context.Context, prefix, after string) iter.Seq2[Object, error]
	// Delete removes an object. It is not an error if the object does not exist.
	Delete(ctx context.Context, name string) error
}

// Tail is the position that asks GetRange for the end of an object.
const Tail = -1

// Object is an entry of a listing.
type Object struct {
	Name     string // in full, with the prefix
	Size     int64
	Modified time.Time // by the store's clock
	ETag     string    // empty if the store has none
	// ReadBack is set only by a Put, also a failed one, that has sent a GET for the whole object to prove it.
	ReadBack bool
}

// Version returns a text that changes when the object is replaced. It is the same in the result of Put and in a listing.
func (o Object) Version() string {
	if o.ETag == "" {
		return fmt.Sprintf("%d bytes at %d", o.Size, o.Modified.UnixNano())
	}
	return fmt.Sprintf("%d bytes with %s", o.Size, bareETag(o.ETag))
}

// bareETag removes what proxies and servers vary in an ETag. A compressing proxy turns strong ones into weak ones.
func bareETag(etag string) string {
	return strings.ToLower(strings.Trim(strings.TrimPrefix(etag, "W/"), `"`))
}

// PutBytes stores data as an object.
func PutBytes(ctx context.Context, s Store, name string, data []byte) error {
	_, err := s.Put(ctx, name, bytes.NewReader(data), int64(len(data)))
	return err
}

// Get reads a listed object.
func Get(ctx context.Context, s Store, o Object) ([]byte, error) {
	data := make([]byte, o.Size)
	n, err := s.GetRange(ctx, o.Name, 0, data)
	return data[:n], err
}

// ListAll returns the objects below a prefix.
func ListAll(ctx context.Context, s Store, prefix string) ([]Object, error) {
	var all []Object
	for o, err := range s.List(ctx, prefix, "") {
		if err != nil {
			return nil, err
		}
		all = append(all, o)
	}
	return all, nil
}

// Directories returns the names that follow a prefix up to the next slash. It needs one request per directory, regardless of
// the directory's size. It does not use S3's common prefixes, since some servers keep listing ones that have become empty.
func Directories(ctx context.Context, s Store, prefix string) (dirs []string, err error) {
	for after, more := "", true; more; {
		more = false
		for o, err := range s.List(ctx, prefix, after) {
			if err != nil {
				return nil, err
			}
			dir, _, ok := strings.Cut(o.Name[len(prefix):], "/")
			if ok && (len(dirs) == 0 || dir != dirs[len(dirs)-1]) {
				dirs, after, more = append(dirs, dir), prefix+dir+"/\U0010ffff", true
				break
			}
		}
	}
	return dirs, nil
}

// Sub returns the part of a store below dir, which has no slash at either end. An empty dir means the whole store.
func Sub(s Store, dir string) Store {
	if dir == "" {
		return s
	}
	return sub{s, dir + "/"}
}

// Versioned reports whether the store, or the store underlying a Sub, answered its latest upload with a version ID. Such a
// bucket keeps deleted objects.
func Versioned(s Store) bool {
	switch s := s.(type) {
	case sub:
		return Versioned(s.store)
	case *S3:
		return s.versioned.Load()
	}
	return false
}

type sub struct {
	store  Store
	prefix string
}

func (s sub) Put(ctx context.Context, name string, body io.ReaderAt, size int64) (Object, error) {
	o, err := s.store.Put(ctx, s.prefix+name, body, size)
	o.Name = strings.TrimPrefix(o.Name, s.prefix)
	return o, err
}

func (s sub) GetRange(ctx context.Context, name string, position int64, dst []byte) (int, error) {
	return s.store.GetRange(ctx, s.prefix+name, position, dst)
}

func (s sub) List(ctx context.Context, prefix, after string) iter.Seq2[Object, error] {
	if after != "" {
		after = s.prefix + after
	}
	return func(yield func(Object, error) bool) {
		for o, err := range s.store.List(ctx, s.prefix+prefix, after) {
			o.Name = strings.TrimPrefix(o.Name, s.prefix)
			if !yield(o, err) {
				return
			}
		}
	}
}

func (s sub) Delete(ctx context.Context, name string) error {
	return s.store.Delete(ctx, s.prefix+name)
}
