package mqtt

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"millrace/mqtt/session"
)

const (
	listedMax        = 1000
	listedFiltersMax = 32
	listedBuckets    = 256 // examined in one turn of the loop
)

// SessionInfo describes a connected client, an offline session or a shared group. Its strings come from clients.
type SessionInfo struct {
	ClientID  string // of a shared group, its filter
	User      string // each has its own client ids; empty for a shared group
	Group     bool
	Connected bool      // of a shared group, whether a member is
	Remote    string    // host:port of a connected client
	Version   int       // its protocol level: 3, 4 or 5
	LastSeen  time.Time // the last packet, or the disconnect
	Expiry    uint32    // seconds from the disconnect; 2^32-1: never

	SubscriptionCount int
	Subscriptions     []SubscriptionInfo // the first 32

	Inflight int   // messages sent and not acknowledged
	Queued   int   // messages known to be waiting
	Lag      int64 // records not yet examined, any of which may match
}

// SubscriptionInfo describes a subscription.
type SubscriptionInfo struct {
	Filter string
	QoS    byte
}

func (i *SessionInfo) backlog() int64 { return i.Lag + int64(i.Inflight+i.Queued) }

// listing belongs to one loop at a time.
type listing struct {
	prefix string
	limit  int
	items  []SessionInfo
	floor  int64 // a backlog up to this cannot make the list
	more   bool
	meter  backlogMeter
}

// Sessions lists at most limit (up to 1,000) sessions whose client id begins with prefix, and reports whether there are
// more. This node's clients and shared groups come first, the largest backlog first. On the coordinator, arbitrary
// offline sessions fill the rest.
func (s *Server) Sessions(ctx context.Context, prefix string, limit int) (list []SessionInfo, more bool, err error) {
	if !s.isStarted() {
		return nil, false, nil
	}
	x := &listing{prefix: prefix, limit: min(max(limit, 1), listedMax), floor: -1}
	for _, l := range s.loops {
		if err := l.await(ctx, func() { x.addReaders(l) }); err != nil {
			return nil, false, err
		}
	}
	x.cut()
	for from := 0; from < tableBuckets && !x.more && s.metrics.offline.Load() > 0; from += listedBuckets {
		if err := s.loops[0].await(ctx, func() { x.addOffline(s.loops[0], from) }); err != nil {
			return nil, false, err
		}
	}
	return x.items, x.more, nil
}

// await runs f on the loop from another goroutine. After an error f may still run.
func (l *loop) await(ctx context.Context, f func()) error {
	done := make(chan struct{})
	l.post(func() {
		f()
		close(done)
	})
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-l.server.ctx.Done():
		return l.server.ctx.Err()
	}
}

func (x *listing) addReaders(l *loop) {
	for r := range l.readers {
		info := SessionInfo{Inflight: r.unacknowledged(), Queued: r.queue.Len(), Lag: r.lag()}
		if info.backlog() <= x.floor {
			continue
		}
		switch owner := r.sink.(type) {
		case *conn:
			info.ClientID, info.Connected, info.Remote = owner.clientID, !owner.closed, owner.net.RemoteAddress()
			info.Version, info.LastSeen, info.Expiry = int(owner.session.Version), owner.heard.Time(l.now), owner.session.Expiry
			info.User = owner.user.User()
		case *group:
			info.ClientID, info.Group, info.Connected = owner.filter, true, owner.attended()
		}
		if info.ClientID != "" && strings.HasPrefix(info.ClientID, x.prefix) {
			x.add(info, r.subscriptions)
			if len(x.items) > 2*x.limit {
				x.cut()
			}
		}
	}
}

func (x *listing) addOffline(l *loop, from int) {
	for bucket := from; l.coordinator != nil && bucket < from+listedBuckets && !x.more; bucket++ {
		l.coordinator.table.Each(bucket, func(id []byte, s session.Record) {
			if s.Token != 0 || !hasPrefix(id, x.prefix) {
				return
			}
			x.more = len(x.items) == x.limit
			if x.more {
				return
			}
			state, _ := l.parseState(s.Body)
			info := SessionInfo{LastSeen: time.UnixMilli(min(s.LeftAt(), l.millis())), Expiry: s.Expiry}
			info.ClientID, info.User = splitSessionKey(string(id))
			var backlog OfflineBacklog
			x.meter.add(&backlog, l, s.Body)
			info.Lag, info.Queued = backlog.Lag, int(backlog.Queued)
			x.add(info, state.subscriptions)
		})
	}
}

func (x *listing) add(info SessionInfo, subscriptions []*subscription) {
	info.SubscriptionCount = len(subscriptions)
	for _, s := range subscriptions[:min(len(subscriptions), listedFiltersMax)] {
		info.Subscriptions = append(info.Subscriptions, SubscriptionInfo{s.filter, s.options.QoS()})
	}
	x.items = append(x.items, info)
}

func (x *listing) cut() {
	slices.SortFunc(x.items, func(a, b SessionInfo) int {
		return cmp.Or(cmp.Compare(b.backlog(), a.backlog()), strings.Compare(a.ClientID, b.ClientID))
	})
	if len(x.items) > x.limit {
		x.items, x.more, x.floor = x.items[:x.limit], true, x.items[x.limit-1].backlog()
	}
}
