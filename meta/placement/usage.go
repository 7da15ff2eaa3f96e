package placement

// KeepFree is the part of its usable space that a disk keeps free by default.
const KeepFree = 0.1

// Usage describes one file system, in bytes.
type Usage struct {
	Spare       int64 // what can be written before the broker refuses appends
	Held        int64 // by replicas
	Reclaimable int64 // by deleted files that will soon be removed
	Evictable   int64 // the part of Held that the object store has too
}

// Part returns a fraction of the space that the brokers can use. The same fraction of a large disk that other programs have
// nearly filled would stop even the smallest move.
func (u Usage) Part(fraction float64) int64 {
	return int64(float64(max(u.Held+u.Reclaimable+u.Spare, 0)) * fraction)
}

// Room returns the bytes that moves may add if margin must stay free. Deleted files go only after a delay, so they count for the
// margin alone.
func (u Usage) Room(margin int64) int64 { return u.Spare + u.Evictable - max(margin-u.Reclaimable, 0) }
