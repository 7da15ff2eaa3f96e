package reset

import (
	"errors"
	"math"
	"testing"
)

func TestApply(t *testing.T) {
	log := Log{Start: 10, HighWatermark: 50, AtTime: 30}
	f := func(target Target, committed *int64, want Move) {
		t.Helper()
		if got, err := target.Apply(committed, log); got != want || err != nil {
			t.Errorf("%+v: got %+v, %v, want %+v", target, got, err, want)
		}
	}
	at20 := new(int64(20))
	f(Target{Earliest, 0}, at20, Move{10, 10})
	f(Target{Latest, 0}, nil, Move{50, 50})
	f(Target{Current, 0}, at20, Move{20, 20})
	f(Target{Current, 0}, nil, Move{50, 50})
	f(Target{Current, 0}, new(int64(3)), Move{10, 3})
	f(Target{Offset, 25}, nil, Move{25, 25})
	f(Target{Offset, -1}, nil, Move{10, -1})
	f(Target{Offset, 51}, nil, Move{50, 51})
	f(Target{Shift, -5}, at20, Move{15, 15})
	f(Target{Shift, -99}, at20, Move{10, -79})
	f(Target{Shift, math.MaxInt64}, at20, Move{50, math.MaxInt64})
	f(Target{Shift, math.MinInt64}, new(int64(-1)), Move{10, math.MinInt64})
	f(Target{Time, 1000}, nil, Move{30, 30})
	log.AtTime = -1
	f(Target{Time, 1000}, nil, Move{50, 50})
}

func TestMoveToAnotherPlaceThanAskedHasANote(t *testing.T) {
	f := func(target Target, atTime int64, want string) {
		t.Helper()
		log := Log{Start: 10, HighWatermark: 50, AtTime: atTime}
		move, _ := target.Apply(new(int64(20)), log)
		if got := target.Note(move, log); got != want {
			t.Errorf("%+v: got %q, want %q", target, got, want)
		}
	}
	f(Target{Latest, 0}, -1, "")
	f(Target{Offset, 50}, -1, "")
	f(Target{Offset, 51}, -1, "51 is outside of the log, 10 to 50")
	f(Target{Shift, -11}, -1, "9 is outside of the log, 10 to 50")
	f(Target{Time, 1000}, 49, "")
	f(Target{Time, 1000}, 50, "no record is that late, so this is the end of the log")
	f(Target{Time, 1000}, -1, "no record is that late, so this is the end of the log")
}

func TestShiftNeedsACommittedOffset(t *testing.T) {
	if _, err := (Target{Shift, 1}).Apply(nil, Log{HighWatermark: 5}); !errors.Is(err, ErrNoCommit) {
		t.Errorf("got %v, want ErrNoCommit", err)
	}
}
