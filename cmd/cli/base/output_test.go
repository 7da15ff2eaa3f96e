package base

import "testing"

func TestSize(t *testing.T) {
	f := func(n int64, want string) {
		t.Helper()
		if got := Size(n); got != want {
			t.Errorf("size(%d) is %q, want %q", n, got, want)
		}
	}
	f(0, "0 B")
	f(999, "999 B")
	f(1000, "1.0 kB")
	f(999_999, "1.0 MB")
	f(1_500_000, "1.5 MB")
	f(2_000_000_000, "2.0 GB")
}
