package kernel

import "time"

const (
	// CalmDelayMax limits the one-way delay between healthy hosts during a calm.
	CalmDelayMax = 10 * time.Microsecond
	// calmDiskSpeedup is how many times faster disks are during a calm.
	calmDiskSpeedup = 100
)

var calm bool

// SetCalm begins or ends a calm. During a calm no host stalls, and the network and the disks are so fast that a request which
// waits for any timer stands out. Goroutines still yield, and delays still vary.
func SetCalm(on bool) {
	calm = on
	setCalm(on)
}

// DiskTime returns how long an operation of a healthy disk takes now, given its usual time.
func DiskTime(usual time.Duration) time.Duration {
	if calm {
		return usual / calmDiskSpeedup
	}
	return usual
}
