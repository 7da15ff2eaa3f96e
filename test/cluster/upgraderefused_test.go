package cluster

import (
	"regexp"
	"testing"

	bt "millrace/test/brokertest"
)

// stopsAtTheLevel matches the refusal of the command that requires a level, or of a snapshot.
var stopsAtTheLevel = regexp.MustCompile(`the data is at feature level \d+ and this|snapshot version \d+ is unknown`)

// A release that got to the end of the Raft log could write a snapshot that no release can read.
func TestN62LastReleaseDoesNotReplayAHigherLevel(t *testing.T) {
	released := lastRelease(t)
	for name, founder := range map[string]string{"upgraded": released, "new": ""} {
		t.Run(name, func(t *testing.T) {
			o := operated{t, bt.NewCluster(t, 1)}
			n := o.Node(1)
			n.Binary = founder
			n.Restart(t)
			topic := n.NewTopic(t, 1, nil)
			n.Stop(t)

			n.Binary = ""
			n.Restart(t)
			o.cli(0, "cluster upgrade")
			n.Stop(t)

			n.Binary = released
			n.Spawn(t)
			o.is("the exit status of the earlier release", n.AwaitExit(t), 1)
			if log := n.Log(); !stopsAtTheLevel.MatchString(log) {
				t.Errorf("it has not stopped at the level:\n%s", log)
			}

			n.Binary = ""
			n.Restart(t)
			n.AwaitPartition(t, topic, 0, bt.InSync)
		})
	}
}
