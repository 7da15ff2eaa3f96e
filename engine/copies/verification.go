package copies

// Verification is a replica's answer to the question whether it has some offsets intact. It travels between nodes as JSON.
type Verification struct {
	Verified
	Next          int64 `json:"next"` // where to continue
	HighWatermark int64 `json:"high_watermark"`
	LogEnd        int64 `json:"log_end_offset"`
	Repairing     bool  `json:"repairing,omitempty"` // A copy of some damaged records is being fetched.
}

// Verifier asks a replica that is in sync to read the offsets [from, end) from its disk.
type Verifier func(from, end int64) (Verification, error)
