package cli

import (
	"strings"
	"testing"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
)

func TestPoisonCommandsKeepNamesApart(t *testing.T) {
	f := func(group, topic string, wants ...string) {
		t.Helper()
		var out strings.Builder
		printPoisonCommands(&base.App{Err: &out}, &remote.Flags{}, group, &groupLagRow{topicPartition: topicPartition{topic, 3}})
		for _, want := range wants {
			if !strings.Contains(out.String(), want) {
				t.Errorf("no %q in%s", want, &out)
			}
		}
	}
	f("a; b", "orders", "consume orders --partition 3 ", "> stuck-orders-3.json\n", "reset-offsets 'a; b' --topic orders:3 ")
	f("--share", "-t", "--format json -- -t > stuck--t-3.json\n", "reset-offsets --topic -t:3 --to-offset 1 --execute -- --share\n")
}
