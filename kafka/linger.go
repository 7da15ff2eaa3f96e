package kafka

import (
	"context"
	"time"

	"millrace/internal/sleep"
)

const (
	lingerQuiet = 250 * time.Millisecond
	lingerMax   = 1500 * time.Millisecond
)

// Linger waits until producers and consumers have stopped using a broker that no longer leads any partition. Its error
// responses name the new leaders, which moves clients faster than a closed connection does.
func (s *Server) Linger(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, lingerMax)
	defer cancel()
	served := func() int64 {
		return s.metrics.Requests[keyProduce].Count.Load() + s.metrics.Requests[keyFetch].Count.Load()
	}
	for seen := int64(0); served() != seen; {
		seen = served()
		if !sleep.For(ctx, lingerQuiet) {
			return
		}
	}
}
