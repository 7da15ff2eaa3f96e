package forecast

// DiskState is a file system with its logs at one moment.
type DiskState struct {
	Directory  string // The first of the node's data directories on it.
	TotalBytes int64
	// RoomBytes is what records may still take before writes are refused. It is negative below the reserve.
	RoomBytes int64
	Full      bool // Writes are refused.
	Cordoned  bool // It gets no new replicas.

	CompressionLag float64 // For which the oldest waiting segment has been due.
	Sets           []ReplicaSet
}

// ReplicaSet is the replicas of one topic on one disk.
type ReplicaSet struct {
	Topic    string
	Policy   Policy
	Form     int // Stands for compression.type. Only a change has a meaning.
	Replicas []Replica
}

// Policy is what keeps a log small. A negative age or size is no limit.
type Policy struct {
	RetentionAge   float64
	RetentionBytes int64
	CheckInterval  float64 // Between two applications of retention.
	LimitsBytes    bool    // RetentionBytes does not wait for a check if the disk is short of space.
	SegmentAge     float64
	SegmentBytes   int64 // The arrived bytes at which a segment ends.
	RollBytes      int64 // The disk bytes at which it does.
	CompressAfter  float64

	Compact    bool
	DirtyRatio float64

	// Evicts says that the object store takes the records, so that they leave a filling disk before their retention is over.
	Evicts bool
}

// Replica is one log.
type Replica struct {
	// ID is comparable, and stays the same for as long as the differences of Written have a meaning.
	ID      any
	Written int64 // A running total of the arrived bytes.
	// InSync is false while a replica copies older records, which say nothing about the rate of new ones.
	InSync bool
	Others []int32 // The nodes of the partition's other replicas, in ascending order.

	ArrivedBytes, DiskBytes int64
	PreallocatedBytes       int64
	PendingBytes            int64 // Plain bytes that will be compressed.
	WaitingBytes            int64 // The part of those that is due.
	StoreBytes              int64 // In the object store. Only one replica of a partition has them.

	// Segments ends with the active one. Observe needs them only of compacted topics.
	Segments []Segment
}

// Segment is a part of a log that retention deletes as a whole.
type Segment struct {
	ArrivedBytes, DiskBytes int64
	Compressed              bool
	Age                     float64 // By which retention judges it.
	Open                    float64 // Since its first append.
}

// active returns the last segment as it would be without compression, which seals it early and joins the parts later. It also returns
// the segments before it.
func (r *Replica) active(p *Policy) (active Segment, sealed []Segment) {
	first := len(r.Segments)
	for ; first > 0; first-- {
		s := r.Segments[first-1]
		fits := active.ArrivedBytes+s.ArrivedBytes <= p.SegmentBytes && active.DiskBytes+s.DiskBytes <= p.RollBytes
		joins := p.CompressAfter >= 0 && fits && s.Open < p.SegmentAge
		if first < len(r.Segments) && !joins {
			break
		}
		if s.ArrivedBytes > 0 {
			active.ArrivedBytes += s.ArrivedBytes
			active.DiskBytes += s.DiskBytes
			active.Open = s.Open
		}
	}
	return active, r.Segments[:first]
}

// final returns the sizes of the segments that are younger than an age, without what is yet to be compressed.
func (s *ReplicaSet) final(age float64) (sum Sizes) {
	for i := range s.Replicas {
		r := &s.Replicas[i]
		var plain int64
		for _, segment := range r.Segments {
			if segment.Age >= age {
				continue
			}
			sum.ArrivedBytes += segment.ArrivedBytes
			sum.DiskBytes += segment.DiskBytes
			if !segment.Compressed {
				plain += segment.DiskBytes
			}
		}

		pending := min(r.PendingBytes, plain)
		sum.ArrivedBytes -= pending
		sum.DiskBytes -= pending
	}
	return sum
}

// sizes sums the replicas.
func (s *ReplicaSet) sizes() (sum Sizes) {
	for i := range s.Replicas {
		r := &s.Replicas[i]
		sum.Add(Sizes{
			DiskBytes: r.DiskBytes, ArrivedBytes: r.ArrivedBytes, PendingBytes: r.PendingBytes, WaitingBytes: r.WaitingBytes,
			PreallocatedBytes: r.PreallocatedBytes,
		})
	}
	return sum
}
