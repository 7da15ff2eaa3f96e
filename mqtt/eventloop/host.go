package eventloop

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"millrace/internal/logs"
	"millrace/meta/config"
	"millrace/mqtt/metrics"
	"millrace/node"
	"millrace/perf"
)

// Host is what all loops of a node's MQTT server share. It is safe for concurrent use.
type Host struct {
	Node    *node.Node
	Config  config.MQTT
	Logger  *slog.Logger
	Pool    *perf.Pool
	Context context.Context // It is canceled when the server closes.
	Loops   int             // The number of loops, set before the first one runs.

	Clock   perf.SteadyClock
	Metrics metrics.Counters
	Running sync.WaitGroup // The goroutines that the server waits for when it closes.
	Held    atomic.Int64   // The sessions that connections have not yet handed back to the coordinator.

	warned sync.Map // log message -> *logs.Limiter
}

// Warn logs a warning. Each message is logged at most once a minute.
func (h *Host) Warn(message string, attributes ...any) {
	limiter, ok := h.warned.Load(message)
	if !ok {
		limiter, _ = h.warned.LoadOrStore(message, new(logs.Limiter))
	}
	if limiter.(*logs.Limiter).Due(time.Minute) {
		h.Logger.Warn(message, attributes...)
	}
}

// Fit returns a limit on buffers or caches, in bytes: most, or the broker's memory limit over divisor if that is less.
func (h *Host) Fit(most, divisor int) int {
	if limit := h.Node.Config.Memory.Limit; limit > 0 {
		return int(min(int64(most), limit/int64(divisor)))
	}
	return most
}

// ReportAbandoned counts and logs that a session was ended for lost messages. It advises raising a limit of the offline
// queue only if count or bytes has reached that limit.
func (h *Host) ReportAbandoned(clientID string, count int, bytes int64) {
	message := "MQTT session ended, because retention deleted records that it may have been owed: raise the topic's retention"
	if count >= h.Config.QueueMessagesMax {
		message += " or millrace.mqtt.queue.messages.max"
	} else if bytes >= h.Config.QueueBytesMax {
		message += " or millrace.mqtt.queue.bytes.max"
	}
	h.Metrics.Abandoned.Add(1)
	h.Warn(message, "client_id", clientID)
}
