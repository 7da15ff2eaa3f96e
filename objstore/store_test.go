package objstore_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"millrace/objstore"
	"millrace/objstore/objstoretest"
)

func eachStore(t *testing.T, test func(*testing.T, objstore.Store)) {
	t.Run("dir", func(t *testing.T) { test(t, objstore.Dir(t.TempDir())) })
	t.Run("s3", func(t *testing.T) {
		b := objstoretest.NewS3(t)
		b.Calm()
		test(t, b.Client(t))
	})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestRanges(t *testing.T) {
	eachStore(t, func(t *testing.T, s objstore.Store) {
		_, err := s.Put(t.Context(), "a/b", strings.NewReader("0123456789 and more"), 10)
		must(t, err)
		f := func(position int64, length int, want string) {
			t.Helper()
			dst := make([]byte, length)
			if n, err := s.GetRange(t.Context(), "a/b", position, dst); err != nil || string(dst[:n]) != want {
				t.Errorf("%d bytes at %d: %q, %v; want %q", length, position, dst[:n], err, want)
			}
		}
		f(0, 10, "0123456789")
		f(0, 1, "0")
		f(3, 4, "3456")
		f(3, 0, "")
		f(8, 100, "89")
		f(20, 5, "")
		f(objstore.Tail, 3, "789")
		f(objstore.Tail, 100, "0123456789")
		for range 2 {
			must(t, s.Delete(t.Context(), "a/b"))
		}
		if _, err := s.GetRange(t.Context(), "a/b", 0, make([]byte, 1)); !errors.Is(err, objstore.ErrMissing) {
			t.Errorf("a deleted object: %v", err)
		}
		if _, err := s.Put(t.Context(), "short", strings.NewReader("012"), 10); err == nil {
			t.Error("a body that is shorter than its size was stored")
		}
		if left, err := objstore.ListAll(t.Context(), s, ""); err != nil || len(left) > 0 {
			t.Errorf("left: %v, %v", left, err)
		}
	})
}

func TestPutReturnsTheVersionThatIsListed(t *testing.T) {
	eachStore(t, func(t *testing.T, s objstore.Store) {
		var versions []string
		for _, content := range []string{"first", "the second"} {
			put, err := s.Put(t.Context(), "a/b", strings.NewReader(content), int64(len(content)))
			must(t, err)
			listed, err := objstore.ListAll(t.Context(), s, "a/")
			must(t, err)
			if len(listed) != 1 || put.Name != listed[0].Name || put.Version() != listed[0].Version() {
				t.Errorf("put %+v, listed %+v", put, listed)
			}
			versions = append(versions, put.Version())
		}
		if versions[0] == versions[1] {
			t.Errorf("the replaced object keeps the version %q", versions[0])
		}
	})
}

func TestListing(t *testing.T) {
	eachStore(t, func(t *testing.T, s objstore.Store) {
		for _, name := range []string{"t/1/b", "t/10/a", "t/1/a", "u", "s/x"} {
			must(t, objstore.PutBytes(t.Context(), s, name, []byte(name)))
		}
		f := func(prefix, after string, want ...string) {
			t.Helper()
			var got []string
			for o, err := range s.List(t.Context(), prefix, after) {
				must(t, err)
				got = append(got, o.Name)
				if o.Size != int64(len(o.Name)) || o.Modified.IsZero() {
					t.Errorf("listed %+v", o)
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("below %q after %q: %q, want %q", prefix, after, got, want)
			}
		}
		f("", "", "s/x", "t/1/a", "t/1/b", "t/10/a", "u")
		f("t/1/", "", "t/1/a", "t/1/b")
		f("t/1/", "t/1/a", "t/1/b")
		f("t/1/", "t/1/aa", "t/1/b")
		f("", "s0", "t/1/a", "t/1/b", "t/10/a", "u")
		f("nothing/", "")
		for prefix, want := range map[string][]string{"": {"s", "t"}, "t/": {"1", "10"}, "s/": nil} {
			if got, err := objstore.Directories(t.Context(), s, prefix); err != nil || !slices.Equal(got, want) {
				t.Errorf("directories of %q: %q, %v; want %q", prefix, got, err, want)
			}
		}
		for range s.List(t.Context(), "", "") {
			break // a listing that went on would panic
		}
	})
}

func TestPutsAndDeletesShareDirectories(t *testing.T) {
	eachStore(t, func(t *testing.T, s objstore.Store) {
		var all sync.WaitGroup
		for i := range 4 {
			all.Go(func() {
				for j := range 10 {
					name := fmt.Sprintf("a/b/%d-%d", i, j)
					if err := errors.Join(objstore.PutBytes(t.Context(), s, name, []byte{1}), s.Delete(t.Context(), name)); err != nil {
						t.Error(err)
					}
				}
			})
		}
		all.Wait()
	})
}

// requests makes one of each kind, at once.
func requests(ctx context.Context, s objstore.Store) []error {
	errs := make([]error, 4)
	var all sync.WaitGroup
	all.Go(func() { errs[0] = objstore.PutBytes(ctx, s, "a/b", []byte{1}) })
	all.Go(func() { _, errs[1] = s.GetRange(ctx, "a/b", 0, make([]byte, 1)) })
	all.Go(func() { _, errs[2] = objstore.ListAll(ctx, s, "a/") })
	all.Go(func() { errs[3] = s.Delete(ctx, "a/b") })
	all.Wait()
	return errs
}

func wantAll(t *testing.T, errs []error, class error, text string) {
	t.Helper()
	for _, err := range errs {
		if !errors.Is(err, class) || !strings.Contains(err.Error(), text) || strings.Contains(err.Error(), objstoretest.KeySecret) {
			t.Errorf("got %v, want %q with %q and no secret", err, class, text)
		}
	}
}

func TestCanceledRequestsFail(t *testing.T) {
	eachStore(t, func(t *testing.T, s objstore.Store) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		wantAll(t, requests(ctx, s), context.Canceled, "")
	})
}

func TestMissingDirectoryIsNotAnEmptyStore(t *testing.T) {
	errs := requests(t.Context(), objstore.Dir(filepath.Join(t.TempDir(), "unmounted")))
	wantAll(t, errs, objstore.ErrUnavailable, "unmounted does not exist")
	wantAll(t, errs, objstore.ErrMaybeEmptied, "")
}

func TestDirRemovesWhatACrashLeft(t *testing.T) {
	dir := t.TempDir()
	must(t, objstore.PutBytes(t.Context(), objstore.Dir(dir), "a", nil))
	old, fresh := filepath.Join(dir, ".incoming-old"), filepath.Join(dir, ".incoming-fresh")
	must(t, errors.Join(os.WriteFile(old, nil, 0o600), os.WriteFile(fresh, nil, 0o600),
		os.Chtimes(old, time.Time{}, time.Now().Add(-2*time.Hour))))
	must(t, objstore.PutBytes(t.Context(), objstore.Dir(dir), "b", nil))
	if left, _ := filepath.Glob(filepath.Join(dir, ".incoming-*")); !slices.Equal(left, []string{fresh}) {
		t.Errorf("left %q", left)
	}
	if all, err := objstore.ListAll(t.Context(), objstore.Dir(dir), ""); err != nil || len(all) != 2 {
		t.Errorf("listed %v, %v", all, err)
	}
}

func TestFaultsOfTheProxy(t *testing.T) {
	b := objstoretest.NewS3(t)
	b.Calm()
	s := b.Client(t)
	for _, class := range []error{objstore.ErrThrottled, objstore.ErrDenied, objstore.ErrUnavailable} {
		b.SetFault(objstoretest.Fail(class))
		wantAll(t, requests(t.Context(), s), class, b.URL)
	}
	b.SetFault(objstoretest.LoseReply())
	wantAll(t, []error{objstore.PutBytes(t.Context(), s, "lost", []byte{1})}, objstore.ErrUnavailable, "")
	if len(b.Objects(t, "lost")) != 1 || !slices.Equal(b.Requests(), []objstore.Request{{Op: objstore.OpPut, Name: "lost", Bytes: 1}}) {
		t.Errorf("the bucket has %v after %v", b.Objects(t, ""), b.Requests())
	}
}
