package kafka

import (
	"encoding/binary"

	"millrace/meta/cluster"
)

// limitToQuota lowers f's byte limits to the burst that the client's quota allows.
func (f *fetchRequest) limitToQuota() {
	if burst, limited := f.e.conn.quota.Burst(cluster.ConsumerByteRate); limited {
		f.maxBytes = int(min(float64(f.maxBytes), burst))
		f.minBytes = min(f.minBytes, f.maxBytes)
	}
}

// putThrottle patches the throttle time into an encoded Fetch response, after the length, the correlation ID and the header's
// tags.
func (f *fetchRequest) putThrottle(reply []byte, milliseconds int32) {
	at := 8
	if f.e.flexible() {
		at++
	}
	binary.BigEndian.PutUint32(reply[at:], uint32(milliseconds))
}
