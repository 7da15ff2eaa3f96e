package cli

import (
	"os"
	"regexp"
	"testing"

	"millrace/test/brokertest"
)

// stuckGroup starts a broker with the topic and the group that the pages speak of. Each value in partition 0 is its offset.
const stuckGroup = `millrace serve --listen localhost:9092 &
until grep -q 'broker ready' log; do sleep 0.05; done
echo bootstrap.servers=localhost:9092 > client.properties
export MILLRACE_CLIENT_CONFIG=client.properties
millrace topic create orders --partitions 2
seq 0 9 | millrace produce orders --partition 0
seq 100 104 | millrace produce orders --partition 1
printf 'orders,0,6\norders,1,2\n' > committed.csv
millrace group reset-offsets billing --from-file committed.csv --execute
`

// shellBlocks returns the sh blocks of a guide, which must have that many.
func shellBlocks(t *testing.T, name string, count int) []string {
	brokertest.Long(t)
	page, err := os.ReadFile("../../docs/" + name)
	if err != nil {
		t.Fatal(err)
	}
	var blocks []string
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(string(page), -1) {
		blocks = append(blocks, block[1])
	}
	if len(blocks) != count {
		t.Fatalf("docs/%s has %d sh blocks, want %d", name, len(blocks), count)
	}
	return blocks
}

// groupReads is a command that fails unless the group's unread values are these.
func groupReads(values string) string {
	return `test "$(millrace consume orders --group billing | sort -n | xargs)" = '` + values + "'\n"
}

func TestPoisonPageSkipsOneRecord(t *testing.T) {
	blocks := shellBlocks(t, "poison-records.md", 3)
	runScript(t, stuckGroup+blocks[0]+blocks[1]+blocks[2]+`grep -q '"value":"6"' stuck.json`+"\n"+groupReads("7 8 9 102 103 104"))
}

func TestBackupPageSkipsNothingAfterDeleteRecords(t *testing.T) {
	blocks := shellBlocks(t, "topic-backup.md", 3)
	runScript(t, stuckGroup+"millrace topic delete-records orders --partition 0 --before 3\n"+blocks[0]+
		"millrace topic delete orders\n"+blocks[1]+blocks[2]+groupReads("6 7 8 9 102 103 104"))
}
