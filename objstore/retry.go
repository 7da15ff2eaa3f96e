package objstore

import (
	"context"
	"errors"
	"time"
)

// Retry repeats what fails because the store is throttling or unavailable, for about three seconds of pauses, or twice if
// the store hangs. It is for commands, whose user waits.
func Retry(ctx context.Context, attempt func() error) error {
	for pause, began := 50*time.Millisecond, time.Now(); ; pause *= 2 {
		err := attempt()
		if pause > 2*time.Second || time.Since(began) > answerTimeout*3/2 || !errors.Is(err, ErrThrottled) && !errors.Is(err, ErrUnavailable) {
			return err
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return err
		}
	}
}
