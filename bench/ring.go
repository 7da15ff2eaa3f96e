package bench

import (
	"bufio"
	"context"
	"net/http"
	"strconv"
	"strings"
)

const writtenMetric = "millrace_engine_written_bytes_total{"

// written is how many bytes millrace has appended, and how many of them through io_uring.
type written struct{ all, ring float64 }

// written reads the counters from the admin endpoint. It returns zeros if there is no endpoint, or if it lacks the metric as
// older releases do.
func (r *runner) written(ctx context.Context) (w written) {
	if r.options.Admin == "" {
		return w
	}
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+r.options.Admin+"/metrics", nil)
	if err != nil {
		return w
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return w
	}
	defer response.Body.Close()
	for lines := bufio.NewScanner(response.Body); lines.Scan(); {
		w.add(lines.Text())
	}
	return w
}

func (w *written) add(line string) {
	if !strings.HasPrefix(line, writtenMetric) {
		return
	}
	bytes, _ := strconv.ParseFloat(line[strings.LastIndexByte(line, ' ')+1:], 64)
	w.all += bytes
	if strings.Contains(line, `path="ring"`) {
		w.ring += bytes
	}
}

// ringShare returns the fraction of the bytes written since before that went through io_uring, or nil if none were written.
func (w written) ringShare(before written) *float64 {
	if w.all <= before.all {
		return nil
	}
	return new((w.ring - before.ring) / (w.all - before.all))
}
