package objstore

import (
	"context"
	"errors"
	"time"
)

// Retry repeats what fails because the store is throttling or unavailable, for about three seconds. It is for commands, whose
// user waits.
func Retry(ctx context.Context, attempt func() error) error {
	for pause := 50 * time.Millisecond; ; pause *= 2 {
		err := attempt()
		if pause > 2*time.Second || !errors.Is(err, ErrThrottled) && !errors.Is(err, ErrUnavailable) {
			return err
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return err
		}
	}
}
