// Package reset computes the new offsets when an operator resets a group. The command line and the admin page share these rules;
// each looks up the offsets and commits the result in its own way.
package reset

import (
	"errors"
	"fmt"
	"math"
)

// Kind says where a reset moves a group.
type Kind uint8

// The kinds of reset.
const (
	Latest   Kind = iota // To the high watermark.
	Earliest             // To the log start offset.
	Current              // To the committed offset, or to the high watermark if there is none.
	Offset               // To the offset Target.Value.
	Time                 // To the first record at or after Target.Value in Unix milliseconds, or to the high watermark if there is none.
	Shift                // By Target.Value offsets from the committed offset; backward if negative.
)

// ErrNoCommit is returned for a shift in a partition without a committed offset. Callers must report it to the operator.
var ErrNoCommit = errors.New("there is no committed offset to shift")

// Target is a requested reset.
type Target struct {
	Kind  Kind
	Value int64
}

// Log holds the offsets of one partition that a reset depends on.
type Log struct {
	Start         int64
	HighWatermark int64
	// AtTime is the offset of the first record at or after the target's time, or negative or the end if there is none. Only Time uses it.
	AtTime int64
}

// Move is the result for one partition.
type Move struct {
	Offset    int64 // The offset to commit, between the log start offset and the high watermark.
	Requested int64 // The offset that the target asks for. It differs from Offset if it is outside the log.
}

// Check returns ErrNoCommit if the target needs a committed offset and committed is nil. It lets a caller skip looking up the log.
func (t Target) Check(committed *int64) error {
	if t.Kind == Shift && committed == nil {
		return ErrNoCommit
	}
	return nil
}

// Apply returns the new offset of one partition, or the error of Check. committed is nil if the group has no offset there.
func (t Target) Apply(committed *int64, log Log) (Move, error) {
	if err := t.Check(committed); err != nil {
		return Move{}, err
	}
	requested := log.HighWatermark
	switch {
	case t.Kind == Earliest:
		requested = log.Start
	case t.Kind == Current && committed != nil:
		requested = *committed
	case t.Kind == Offset:
		requested = t.Value
	case t.Kind == Time && log.AtTime >= 0:
		requested = log.AtTime
	case t.Kind == Shift:
		requested = saturatingAdd(*committed, t.Value)
	}
	return Move{Offset: max(min(requested, log.HighWatermark), log.Start), Requested: requested}, nil
}

// Note says why a move does not go where the target asks, or returns "" if it does. Callers must show it to the operator.
func (t Target) Note(m Move, log Log) string {
	switch {
	case m.Offset != m.Requested:
		return fmt.Sprintf("%d is outside of the log, %d to %d", m.Requested, log.Start, log.HighWatermark)
	case t.Kind == Time && m.Offset == log.HighWatermark:
		return "no record is that late, so this is the end of the log"
	}
	return ""
}

func saturatingAdd(a, b int64) int64 {
	switch sum := a + b; {
	case b > 0 && sum < a:
		return math.MaxInt64
	case b < 0 && sum > a:
		return math.MinInt64
	default:
		return sum
	}
}
