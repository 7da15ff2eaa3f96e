// Package forecast says how large topics are, at what size they will level off, and when a disk will be full. It is pure. The
// commands, the admin API, the metrics and a diagnosis all show its figures.
//
// A Tracker on each node remembers how fast records arrived in each replica set: the replicas of one topic on one disk. From that it
// expects an inflow (inflow.go), and plays retention, compression and compaction forward against it (projection.go). Combine sums the
// nodes' reports. These rules keep it from guessing:
//
//   - With a day of history, each coming day repeats the last one. With less, it looks only reachFactor times as far ahead as it has
//     looked back, and what levels off later is unknown.
//   - A surge above the usual rate is expected to last reachFactor times as long as it has.
//   - One finished burst in a history of less than a day is not expected again. Since it might be a daily one, no level is given.
//   - Records are expected to shrink as those have from which the inflow was taken.
//   - A change of compression.type changes what the same records count, so the topic's history begins anew.
//   - A level is a peak. It includes the most that has lately been preallocated, or has awaited compression.
//   - What other programs keep on a disk is taken to stay as it is.
//
// Times are in seconds. Arrived bytes are those of records as they were first stored, with the compression of their batches. They are
// about what Kafka would store, and compression at rest does not change them. Disk bytes are the space that the records take now.
// Preallocated bytes come on top of those, but count as room in a disk's forecast, since the next records will take them.
package forecast

const (
	minute = 60.0
	hour   = 60 * minute
	day    = 24 * hour

	// SampleSeconds is the time between two calls of Tracker.Observe.
	SampleSeconds = 5
	// historyMin is the least history from which a rate is taken.
	historyMin = 4 * SampleSeconds
	// dailyHistoryMin is the least history from which a figure for a day is shown, or a disk is said to level off.
	dailyHistoryMin = hour
	// reachFactor relates how far a rate is carried forward to how long it has been seen.
	reachFactor = 10

	// WarningSeconds is how long before a disk is full it counts as filling. The alert MillraceDiskFullSoon has it too.
	WarningSeconds = day
)
