package cli

import (
	"testing"

	"millrace/kafka/group/progress"
)

func TestExpiryThatWasNotExaminedIsNoDash(t *testing.T) {
	f := func(s progress.Status, want string) {
		t.Helper()
		if got := expiryCell(&s); got != want {
			t.Errorf("%+v shows %q, want %q", s, got, want)
		}
	}
	f(progress.Status{Verdict: progress.Unknown}, "unknown")
	f(progress.Status{Verdict: progress.Unknown, ExpiresInSeconds: new(30.0)}, progress.Span(30))
	f(progress.Status{Verdict: progress.Current}, "-")
}
