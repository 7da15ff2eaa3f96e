package cluster

import "fmt"

// Level is the cluster's feature level. Nodes write only what every program of that level can read, so a node can go back
// to its previous release until the level is raised.
type Level uint8

// The levels.
const (
	LevelAlone   Level = 1 // a single broker
	LevelCluster Level = 2 // several brokers
	LevelMax           = LevelCluster
)

// RaiseLevel finalises an upgrade.
type RaiseLevel struct {
	Level Level
}

// AppendCommand implements Command.
func (c RaiseLevel) AppendCommand(dst []byte) []byte {
	return append(dst, kindRaiseLevel, commandVersion, byte(c.Level))
}

func parseRaiseLevel(r *reader) RaiseLevel { return RaiseLevel{Level(r.Byte())} }

func (c RaiseLevel) apply(t *transaction) []byte { return appendOutcomes(nil, []Outcome{c.run(t)}) }

func (c RaiseLevel) run(t *transaction) Outcome {
	switch {
	case c.Level == t.next.Level:
		return Outcome{}
	case c.Level < t.next.Level:
		return Outcome{ErrUnsupportedLevel, fmt.Sprintf("the feature level is %d and cannot be lowered to %d", t.next.Level, c.Level)}
	case t.next.Level == LevelAlone:
		return Outcome{ErrUnsupportedLevel, "a single broker stays at feature level 1 until it is started with --cluster"}
	}
	for _, b := range t.next.brokers {
		if b.LevelMax < c.Level {
			return Outcome{ErrUnsupportedLevel, fmt.Sprintf("broker %d supports feature levels up to %d, not %d: upgrade or remove it first", b.NodeID, b.LevelMax, c.Level)}
		}
	}
	t.next.Level = c.Level
	t.delta.Brokers = true
	return Outcome{}
}
