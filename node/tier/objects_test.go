package tier

import (
	"testing"

	"millrace/objstore"
)

func TestLostObjectIsStillReportedAfterAnOutage(t *testing.T) {
	var o objects
	f := func(outcome, want error) {
		t.Helper()
		o.setFailure(outcome)
		if o.failure() != want {
			t.Errorf("after %v: %v, want %v", outcome, o.failure(), want)
		}
	}
	f(objstore.ErrThrottled, objstore.ErrThrottled)
	f(nil, nil)
	f(objstore.ErrMissing, objstore.ErrMissing)
	f(nil, objstore.ErrMissing)
	f(objstore.ErrThrottled, objstore.ErrThrottled)
	f(nil, objstore.ErrMissing)
}
