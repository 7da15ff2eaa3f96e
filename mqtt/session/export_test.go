package session

// These names are for the scenarios and the simulation. Those are in package session_test because they also run the
// offline queue, which imports this package.

const (
	Never      = never
	AnswersMax = answersMax
)

func (s *Record) EndsAt() int64 { return s.endsAt() }

func (s *Record) DueAt() int64 { return s.dueAt() }
