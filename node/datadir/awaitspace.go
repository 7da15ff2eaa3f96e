package datadir

import (
	"context"
	"fmt"
	"log/slog"

	"millrace/diskio"
	"millrace/diskio/lsm"
)

// AwaitSpace repeats a write of a starting broker while its disk is full, until ctx ends. A broker that exited instead would
// restart in a loop, or stay down after space has been freed.
func AwaitSpace(ctx context.Context, log *slog.Logger, write func() error) error {
	waiter := lsm.NewWaitFS(nil, log, "data directory")
	defer context.AfterFunc(ctx, waiter.GiveUp)()
	err := waiter.Try(write)
	if diskio.Short(err) {
		return fmt.Errorf("%w: %w", context.Cause(ctx), err)
	}
	return err
}
