package objstore

import (
	"context"
	"io"
	"iter"
)

// Request describes one call of a Store.
type Request struct {
	Op       Op
	Name     string // the object's name, or the prefix for a listing
	Position int64  // only for a GET
	Bytes    int64  // the number sent or requested

	stored *Object // the result of a PUT, once it has been sent
}

// An Interceptor wraps every request. It calls send at most once, and returns the request's error.
type Interceptor func(ctx context.Context, r Request, send func() error) error

// Intercept returns a store whose requests pass through around.
func Intercept(s Store, around Interceptor) Store { return intercepted{s, around} }

type intercepted struct {
	store  Store
	around Interceptor
}

func (s intercepted) Put(ctx context.Context, name string, body io.ReaderAt, size int64) (o Object, err error) {
	err = s.around(ctx, Request{Op: OpPut, Name: name, Bytes: size, stored: &o}, func() (err error) {
		o, err = s.store.Put(ctx, name, body, size)
		return err
	})
	return o, err
}

func (s intercepted) GetRange(ctx context.Context, name string, position int64, dst []byte) (n int, err error) {
	err = s.around(ctx, Request{Op: OpGet, Name: name, Position: position, Bytes: int64(len(dst))}, func() (err error) {
		n, err = s.store.GetRange(ctx, name, position, dst)
		return err
	})
	return n, err
}

func (s intercepted) List(ctx context.Context, prefix, after string) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		more := true
		err := s.around(ctx, Request{Op: OpList, Name: prefix}, func() error {
			for o, err := range s.store.List(ctx, prefix, after) {
				if err != nil {
					return err
				}
				more = yield(o, nil)
				if !more {
					break
				}
			}
			return nil
		})
		if err != nil && more {
			yield(Object{}, err)
		}
	}
}

func (s intercepted) Delete(ctx context.Context, name string) error {
	return s.around(ctx, Request{Op: OpDelete, Name: name}, func() error { return s.store.Delete(ctx, name) })
}
