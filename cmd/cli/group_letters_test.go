package cli

import (
	"testing"

	bt "millrace/test/brokertest"
)

func TestW56CommandsNameTheLettersThatTheyWouldLose(t *testing.T) {
	bt.Long(t)
	f := commandsAt(t, serve(t, t.TempDir()).address)
	f(0, "", "topic create jobs --partitions 1")
	f(0, "", "a\nb\n|produce jobs")
	f(0, "", "config set group q share.auto.offset.reset=earliest errors.deadletterqueue.topic.name=dlq.missing")
	f(0, "", "consume jobs --share q --acknowledge reject")
	for _, command := range []string{"delete q", "delete-offsets q --topic jobs", "reset-offsets q --topic jobs --to-latest --execute"} {
		f(1, "dead letters would be lost, 2 in all (dead letters wait: topic dlq.missing does not exist", "group "+command)
	}
	f(1, "delete the group's config errors.deadletterqueue.topic.name", "group delete q")
	f(0, "", "config delete group q errors.deadletterqueue.topic.name")
	f(0, "deleted q", "group delete q")
}
