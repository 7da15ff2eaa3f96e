package mqtt

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"millrace/mqtt/call"
	"millrace/mqtt/client"
	"millrace/mqtt/coordinator"
	"millrace/mqtt/eventloop"
	"millrace/mqtt/fanout"
	"millrace/mqtt/session"
	"millrace/mqtt/stored"
)

const (
	listedMax        = 1000
	listedFiltersMax = 32
	listedBuckets    = 256 // The buckets of the session table that are examined in one turn of the loop.
)

// SessionInfo describes a connected client, an offline session or a shared group. Its strings come from clients, and have
// to be escaped for display.
type SessionInfo struct {
	ClientID  string // For a shared group, its filter.
	User      string // Each user has separate client IDs. It is empty for a shared group.
	Group     bool
	Connected bool      // For a shared group, whether any member is connected.
	Remote    string    // The host:port of a connected client.
	Version   int       // The protocol level of a connected client: 3, 4 or 5.
	LastSeen  time.Time // The time of the last packet, or of the disconnect.
	Expiry    uint32    // The seconds from the disconnect until the session expires; 2^32-1 means never.

	SubscriptionCount int
	Subscriptions     []SubscriptionInfo // The first 32 subscriptions.

	Inflight int   // Messages that were sent and not acknowledged.
	Queued   int   // Messages that are known to be waiting.
	Lag      int64 // Records that have not been examined yet, any of which may match.
}

// SubscriptionInfo describes a subscription.
type SubscriptionInfo struct {
	Filter string
	QoS    byte
}

func (i *SessionInfo) backlog() int64 { return i.Lag + int64(i.Inflight+i.Queued) }

// listing collects the result of Server.Sessions. It is passed from loop to loop, and used by one at a time.
type listing struct {
	prefix string
	limit  int
	items  []SessionInfo
	floor  int64 // Sessions whose backlog is at most this cannot get into the list any more.
	more   bool
	meter  coordinator.BacklogMeter
}

// Sessions lists at most limit (up to 1,000) sessions whose client ID begins with prefix, and reports whether there are
// more. This node's clients and shared groups come first, the largest backlog first. On the coordinator, arbitrary offline
// sessions fill the rest.
func (s *Server) Sessions(ctx context.Context, prefix string, limit int) (list []SessionInfo, more bool, err error) {
	if !s.isStarted() {
		return nil, false, nil
	}
	x := &listing{prefix: prefix, limit: min(max(limit, 1), listedMax), floor: -1}
	for _, l := range s.loops {
		if err := await(ctx, l.events, func() { x.addReaders(l.router) }); err != nil {
			return nil, false, err
		}
	}
	x.cut()
	first := s.loops[0]
	for from := 0; from < coordinator.TableBuckets && !x.more && s.host.Metrics.Offline.Load() > 0; from += listedBuckets {
		if err := await(ctx, first.events, func() { x.addOffline(first, from) }); err != nil {
			return nil, false, err
		}
	}
	return x.items, x.more, nil
}

// await runs f on a loop from another goroutine, and waits for it. After an error, f may still run.
func await(ctx context.Context, l *eventloop.Loop, f func()) error {
	done := make(chan struct{})
	l.Post(func() {
		f()
		close(done)
	})
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-l.Context.Done():
		return l.Context.Err()
	}
}

func (x *listing) addReaders(router *fanout.Router) {
	for r := range router.Readers {
		info := SessionInfo{Lag: r.Lag()}
		info.Queued, info.Inflight = r.Sink().Backlog()
		if info.backlog() <= x.floor {
			continue
		}
		switch owner := r.Sink().(type) {
		case *client.Conn:
			c := owner.Info()
			info.ClientID, info.User, info.Connected, info.Remote = c.ClientID, c.User, c.Connected, c.Remote
			info.Version, info.LastSeen, info.Expiry = int(c.Version), c.LastSeen, c.Expiry
		case *coordinator.Group:
			info.ClientID, info.Group, info.Connected = owner.Filter(), true, owner.Attended()
		}
		if info.ClientID == "" || !strings.HasPrefix(info.ClientID, x.prefix) {
			continue
		}
		info.SubscriptionCount = len(r.Subscriptions())
		for _, s := range r.Subscriptions()[:min(info.SubscriptionCount, listedFiltersMax)] {
			info.Subscriptions = append(info.Subscriptions, SubscriptionInfo{s.Filter, s.Options.QoS()})
		}
		x.items = append(x.items, info)
		if len(x.items) > 2*x.limit {
			x.cut()
		}
	}
}

func (x *listing) addOffline(l *loop, from int) {
	prefix := []byte(x.prefix)
	for bucket := from; bucket < from+listedBuckets && !x.more; bucket++ {
		l.coordinator.EachOffline(bucket, func(id []byte, s session.Record) {
			if !bytes.HasPrefix(id, prefix) {
				return
			}
			x.more = len(x.items) == x.limit
			if x.more {
				return
			}
			info := SessionInfo{LastSeen: time.UnixMilli(min(s.LeftAt(), l.events.Millis())), Expiry: s.Expiry}
			info.ClientID, info.User = call.SplitSessionKey(string(id))
			var backlog OfflineBacklog
			x.meter.Add(&backlog, l.catalog, s.Body)
			info.Lag, info.Queued = backlog.Lag, int(backlog.Queued)
			state, _ := stored.ParseState(s.Body)
			info.SubscriptionCount = len(state.Subscriptions)
			for _, sub := range state.Subscriptions[:min(info.SubscriptionCount, listedFiltersMax)] {
				info.Subscriptions = append(info.Subscriptions, SubscriptionInfo{sub.Filter, sub.Options.QoS()})
			}
			x.items = append(x.items, info)
		})
	}
}

// cut sorts the items by backlog and drops those beyond the limit.
func (x *listing) cut() {
	slices.SortFunc(x.items, func(a, b SessionInfo) int {
		return cmp.Or(cmp.Compare(b.backlog(), a.backlog()), strings.Compare(a.ClientID, b.ClientID))
	})
	if len(x.items) > x.limit {
		x.items, x.more, x.floor = x.items[:x.limit], true, x.items[x.limit-1].backlog()
	}
}
