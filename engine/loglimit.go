package engine

import (
	"time"
)

// logLimitInterval is the minimum time between two log lines of a kind that clients can cause at any rate.
const logLimitInterval = time.Second

// warnAppend logs a failed append. It is rate-limited because on a full disk every append fails.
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

// warnDamage logs damage that a read found in a segment. It is rate-limited because readers retry.
func (s *Store) warnDamage(message string, seg *segment, fields ...any) {
	if suppressed, ok := s.damageWarnings.Allow(time.Now(), logLimitInterval); ok {
		s.log.Error(message, append(fields, "segment", seg.path, "suppressed", suppressed)...)
	}
}
