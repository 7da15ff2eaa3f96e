package engine

import (
	"time"
)

// logLimitInterval is the minimum time between two log lines of a kind that clients can cause at any rate.
const logLimitInterval = time.Second

// warnAppend logs that appends failed: on a full disk every client causes one after the other.
func (s *Store) warnAppend(sh *Shard, err error) {
	suppressed, ok := s.appendWarnings.Allow(time.Now(), logLimitInterval)
	if !ok {
		return
	}
	sh.mu.Lock()
	topic := sh.topicName
	sh.mu.Unlock()
	s.log.Warn("append failed", "shard", sh.id.String(), "topic", topic, "err", err, "suppressed", suppressed)
}

// warnDamage logs what reads find wrong with a segment: who reads it may do so again and again.
func (s *Store) warnDamage(message string, seg *segment, fields ...any) {
	if suppressed, ok := s.damageWarnings.Allow(time.Now(), logLimitInterval); ok {
		s.log.Error(message, append(fields, "segment", seg.path, "suppressed", suppressed)...)
	}
}
