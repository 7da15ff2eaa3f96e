package profile

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"millrace/internal/sleep"
	"millrace/perf/proc"
)

const (
	traceBytesMax = 1 << 30
	answerTime    = 30 * time.Second // Allowed in addition to the duration of the recording.
)

// Recording is a trace that is not parsed yet, since parsing would take CPU from the load.
type Recording struct {
	trace     []byte
	wall, cpu time.Duration
}

// Record traces the broker with the given PID and admin address (HOST:PORT) for the given number of seconds.
func Record(ctx context.Context, pid int, admin string, seconds int) (*Recording, error) {
	r := &Recording{wall: time.Duration(seconds) * time.Second}
	ctx, cancel := context.WithTimeout(ctx, r.wall+answerTime)
	defer cancel()
	before, err := proc.CPUTime(pid)
	if err != nil {
		return nil, err
	}
	var asking sync.WaitGroup
	var traced, sampled error
	url := fmt.Sprintf("http://%s/debug/pprof/%%s?seconds=%d", admin, seconds)
	asking.Go(func() { r.trace, traced = get(ctx, fmt.Sprintf(url, "trace")) })
	asking.Go(func() { _, sampled = get(ctx, fmt.Sprintf(url, "profile")) })
	sleep.For(ctx, r.wall)
	after, err := proc.CPUTime(pid)
	asking.Wait()
	r.cpu = after - before
	if err := errors.Join(err, traced, sampled); err != nil {
		return nil, fmt.Errorf("profile the broker: %w", err)
	}
	return r, nil
}

func get(ctx context.Context, url string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, traceBytesMax))
	switch {
	case err != nil:
		return nil, fmt.Errorf("%s: %w", url, err)
	case response.StatusCode != http.StatusOK:
		return nil, fmt.Errorf("%s: %s: %.200s", url, response.Status, bytes.TrimSpace(body))
	case len(body) == traceBytesMax:
		return nil, fmt.Errorf("%s: more than %d bytes; record fewer seconds", url, len(body))
	}
	return body, nil
}
