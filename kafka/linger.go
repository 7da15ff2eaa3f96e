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

// Linger waits until producers and consumers have left a broker that leads nothing any more. Its errors name the new
// leaders, which is faster for clients than a closed connection.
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
