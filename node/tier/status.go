package tier

import (
	"cmp"
	"errors"
	"sync/atomic"
	"time"

	"millrace/engine/model"
)

// Metrics holds the counters of tiered storage.
type Metrics struct {
	UploadedBytes, UploadedObjects atomic.Int64 // committed objects only, after compression
	UploadErrors                   atomic.Int64
	ReadBytes, ReadErrors          atomic.Int64
	DeletedObjects                 atomic.Int64
	EvictedBytes                   atomic.Int64
}

// Status describes how far a partition's uploads lag behind.
type Status struct {
	PendingBytes int64     // an estimate of the bytes not yet uploaded
	PendingSince time.Time // zero if nothing is pending, or uploads are off
	Held         bool      // all pending records come after the start of an open transaction
	Disabled     bool      // by remote.log.copy.disable
	Err          error     // why the last upload or verification failed, except for local damage; see LocalCorruption
}

// Status returns the status of a partition that this node leads, and otherwise the zero value. It does not block.
func (s *Service) Status(id model.ShardID) (status Status) {
	if l, ok := s.leading(id); ok {
		status = s.statusOf(l)
	}
	return status
}

func (s *Service) statusOf(l logView) Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.partitions[l.id]
	if p == nil || !l.config.RemoteStorage {
		return Status{}
	}

	from := l.uploadFrom()
	held := l.uploads() && l.state.LastStable <= from && from < l.state.HighWatermark
	status := Status{
		PendingBytes: l.shard.Reader().ArrivedBehind(from),
		PendingSince: p.pendingSince,
		Held:         held,
		Disabled:     !l.uploads(),
		Err:          p.err,
	}
	// Damage on the local disk is no failure of the store, and LocalCorruption reports it.
	if asLocalDamage(p.err) != nil {
		status.Err = nil
	}
	// p.unverified is why the store's copy has failed its verification before an eviction.
	status.Err = cmp.Or(status.Err, p.unverified)
	return status
}

// Summary sums up the tiered partitions that this node leads.
type Summary struct {
	Partitions               int
	PendingBytes             int64
	PendingSince             time.Time // the oldest
	RemoteBytes, ObjectBytes int64     // before and after compression
	Held, Disabled           int       // partitions with that Status
	Failing                  int       // partitions whose last upload or verification failed; also followed ones
	Waiting                  int       // partitions that are not served until they have caught up with the store
	Err                      error     // one of the current failures
	CacheBytes               int64
	ReceiptBytes             int64
	CacheWaiting             int // loads that are waiting for cache space
}

// Summary returns the current totals. It does not block. A partition is Waiting if the cluster state makes this node its leader, but its
// shard is not Ready. A conflict means that the store has records which the log lacks, and only the operator can resolve it.
func (s *Service) Summary() (sum Summary) {
	for _, p := range s.all() {
		l, leads := s.leading(p.id)
		if _, assigned := s.image().Partition(p.id); !leads && assigned != nil && assigned.Leader == s.o.Config.NodeID {
			if shard := s.o.Shard(p.id); shard != nil && !s.Ready(shard) {
				sum.Waiting++
				s.locked(func() { sum.Err = cmp.Or(sum.Err, p.err) })
			}
		}
		if !leads || !l.config.RemoteStorage {
			s.locked(func() {
				if p.unverified != nil {
					sum.Failing++
					sum.Err = p.unverified
				}
			})
			continue
		}

		status := s.statusOf(l)
		sum.Partitions++
		sum.PendingBytes += status.PendingBytes
		sum.RemoteBytes += l.tier.Bytes
		sum.ObjectBytes += l.tier.ObjectBytes
		if since := status.PendingSince; !since.IsZero() && (sum.PendingSince.IsZero() || since.Before(sum.PendingSince)) {
			sum.PendingSince = since
		}
		if status.Held {
			sum.Held++
		}
		if status.Disabled {
			sum.Disabled++
		}
		if status.Err != nil {
			sum.Failing++
			sum.Err = status.Err
		}
	}

	if _, ok := errors.AsType[*conflictError](sum.Err); ok { // a conflict persists, and must not hide why reads of other partitions fail
		sum.Err = cmp.Or(s.objects.failure(), sum.Err)
	}
	sum.Err = cmp.Or(sum.Err, s.objects.failure())
	sum.CacheBytes, sum.ReceiptBytes, sum.CacheWaiting = s.cacheUsage()
	return sum
}
