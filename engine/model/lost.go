package model

// LostTimestamp is the MaxTimestamp of the empty appends and markers that stand for records which were given up. It tells them from
// what compaction leaves, in every copy of the log. A flag would do as well, but earlier releases refuse unknown flags.
const LostTimestamp = -2

// Lost reports whether the append stands for records that were given up, and so must not count as a copy of those records.
func (h *AppendHeader) Lost() bool { return h.MaxTimestamp == LostTimestamp && h.Kind != KindData }
