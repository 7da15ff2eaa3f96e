// Package metrics holds the counters that all parts of the MQTT server update. mqtt.Server.Metrics reads them, and
// mqtt.Metrics documents their meaning.
package metrics

import (
	"fmt"
	"sync/atomic"

	"millrace/meta/cluster"
	"millrace/mqtt/packet"
	"millrace/mqtt/sys"
	"millrace/perf"
)

// LoopsMax limits the number of event loops that serve MQTT, because every loop reads every subscribed record.
const LoopsMax = 16

// Counters are the live counters of one node. They are safe for concurrent use.
type Counters struct {
	Clients, ClientsMax, Subscriptions atomic.Int64
	Queued, Lag                        [LoopsMax]atomic.Int64 // by loop

	// Only the coordinator sets these.
	Sessions, Offline, Groups, Retained, QueuedBytes atomic.Int64
	OfflineBacklog                                   atomic.Pointer[OfflineBacklog]

	Published, Refused, Delivered, Scanned          perf.Counter
	SkippedStale, SkippedExpired, SkippedTooLarge   atomic.Int64
	Overtaken, Abandoned, Unnamed, RetainedOverflow atomic.Int64
	Throttled                                       [cluster.ConnectionCreationRate]atomic.Int64 // by quota
	Disconnects                                     [256]atomic.Int64                            // by reason code
	Totals                                          [len(sys.Totals{})]atomic.Int64              // The counts that only $SYS reports.

	Budgets Budgets
}

// Budgets are the live figures of the memory budgets. Only the coordinator uses memory from them.
type Budgets struct{ Retained, Keys, Sessions, Queues Budget }

// Budget has the figures of one memory budget.
type Budget struct {
	Used     atomic.Int64 // in bytes
	Refusals atomic.Int64 // The messages or sessions for which there was no room.
}

// OfflineBacklog sums up the backlog of the offline sessions.
type OfflineBacklog struct {
	Subscriptions int64
	Queued        int64 // Messages that were unsent or unacknowledged at the disconnect.
	Lag           int64 // Messages queued since then, plus records not yet examined, counted once for each session.
	LagMax        int64 // The largest Lag of a single session.
	Overtaken     int64 // Sessions whose next record has been deleted.
}

var reasonNames = map[packet.Reason]string{
	packet.Malformed:          "malformed_packet",
	packet.ProtocolError:      "protocol_error",
	packet.UnsupportedVersion: "unsupported_version",
	packet.InvalidClientID:    "invalid_client_id",
	packet.BadCredentials:     "bad_credentials",
	packet.NotAuthorized:      "not_authorized",
	packet.Unavailable:        "unavailable",
	packet.ShuttingDown:       "shutting_down",
	packet.BadAuthMethod:      "bad_authentication_method",
	packet.KeepAliveTimeout:   "keep_alive_timeout",
	packet.TakenOver:          "session_taken_over",
	packet.InvalidName:        "invalid_topic_name",
	packet.ReceiveMaxExceeded: "receive_maximum_exceeded",
	packet.InvalidAlias:       "invalid_topic_alias",
	packet.TooLarge:           "packet_too_large",
	packet.QuotaExceeded:      "quota_exceeded",
}

// ReasonName returns the name of a reason code in metric labels and log lines.
func ReasonName(r packet.Reason) string {
	if name, ok := reasonNames[r]; ok {
		return name
	}
	return fmt.Sprintf("%#x", byte(r))
}
