package tier

import (
	"context"
	"slices"
	"time"

	"millrace/engine/tierformat"
	"millrace/internal/sleep"
)

// sectionStepBytes is how much of a section one request reads, so that even a slow link shows progress.
const sectionStepBytes = 256 << 10

// whileGrowing returns a context that is cancelled once counter has not changed for idle. Detection can take up to twice as
// long.
func whileGrowing(parent context.Context, idle time.Duration, counter func() int64) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(parent)
	done := make(chan struct{})
	last := counter()
	go func() {
		defer close(done)
		defer cancel()
		for sleep.For(ctx, idle) && counter() != last {
			last = counter()
		}
	}()
	return ctx, func() {
		cancel()
		<-done
	}
}

// getSection reads and verifies a section of an object.
func (o *objects) getSection(ctx context.Context, name string, section tierformat.Section) ([]byte, error) {
	var parts [][]byte
	for at := int64(0); at < section.Size; at += sectionStepBytes {
		part, err := o.get(ctx, name, section.Position+at, min(sectionStepBytes, section.Size-at))
		if err != nil {
			return nil, err
		}
		parts = append(parts, part)
	}
	b := slices.Concat(parts...)
	return b, section.Verify(b)
}
