package objstore

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestMonitorReportsTheNewestFailureThatStands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Monitor
		for i, step := range []struct {
			op           Op
			result, want error
		}{
			{OpPut, ErrThrottled, ErrThrottled},
			{OpGet, ErrUnavailable, ErrUnavailable},
			{OpPut, ErrDenied, ErrDenied},
			{OpList, nil, ErrDenied},
			{OpPut, nil, ErrUnavailable},
			{OpGet, ErrMissing, nil},
			{OpDelete, ErrDenied, ErrDenied},
		} {
			time.Sleep(time.Second)
			_ = m.Observe(t.Context(), Request{Op: step.op}, func() error { return step.result })
			if got := m.Failure(); got != step.want {
				t.Errorf("step %d: got %v, want %v", i, got, step.want)
			}
		}
		time.Sleep(failureMemory)
		if got := m.Failure(); got != nil {
			t.Errorf("%v is still reported after %v", got, failureMemory)
		}
	})
}
