package cli

import (
	"bytes"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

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

// prints is a command that fails unless another prints these words.
func prints(command, words string) string {
	return `diff <(` + command + ` | xargs) <(echo '` + words + "')\n"
}

// transactionalOrders starts a broker with a compacted topic of two partitions, and returns commands that connect to it and commit
// offset 6 for the group. Partition 0 has these records, and markers between them:
//
//	0-3 a=1 b=1 c=1 d=1, 5-6 aborted, 8-9 a=2 p=poison, 11-12 a=3 and a tombstone of b, 14 aborted
func transactionalOrders(t *testing.T, settings map[string]string) string {
	b := brokertest.Start(t, settings)
	operator{t, []string{"--broker", b.Addr}}.want(0, "created", "topic", "create", "orders", "-p", "2", "-c", "cleanup.policy=compact")
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr), kgo.TransactionalID("shop"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	brokertest.Want(t, "client", err, nil)
	defer client.Close()

	for _, records := range []string{"a=1 b=1 c=1 d=1", "c=aborted d=aborted", "a=2 p=poison", "a=3 b", "a=aborted"} {
		brokertest.Want(t, "begin", client.BeginTransaction(), nil)
		for record := range bytes.FieldsSeq([]byte(records)) {
			key, value, _ := bytes.Cut(record, []byte("="))
			brokertest.Want(t, "produce", client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Key: key, Value: value}).FirstErr(), nil)
		}
		commit := kgo.TransactionEndTry(!strings.Contains(records, "aborted"))
		brokertest.Want(t, "end", client.EndTransaction(t.Context(), commit), nil)
	}

	return `trap - EXIT # There is no job to end.
echo bootstrap.servers=` + b.Addr + ` > client.properties
export MILLRACE_CLIENT_CONFIG=client.properties
millrace group reset-offsets billing --topic orders:0 --to-offset 6 --execute
`
}

const readOrders = "millrace consume orders --read-committed -K ="

func TestPoisonPageRevivesNoAbortedRecordOrOldValue(t *testing.T) {
	page := strings.Join(shellBlocks(t, "poison-records.md", 4), "")
	runScript(t, transactionalOrders(t, nil)+"echo other=1 | millrace produce orders -K = --partition 1\n"+page+
		prints("millrace consume orders-retry -K =", "a=2")+
		prints(readOrders+" --group billing | sort", "a=3 b= other=1")+
		prints(readOrders+" --partition 0", "a=1 b=1 c=1 d=1 a=2 p=poison a=3 b="))
}

// restoresOrders runs the backup page, and fails unless the records are the same afterwards, apart from their offsets.
func restoresOrders(blocks []string) string {
	return blocks[0] + "millrace topic delete orders\n" + blocks[1] + blocks[2] + `
millrace topic alter orders -c cleanup.policy=compact --delete-config max.message.bytes --delete-config message.timestamp.type
content() { cut -d , -f 2,5,7- | sort -s -t , -k 1,1; }
cmp <(content < orders.json) <(millrace consume orders --format json | content)
`
}

func TestBackupPageKeepsCommitsTombstonesAndAppendTimes(t *testing.T) {
	page := restoresOrders(shellBlocks(t, "topic-backup.md", 3))
	runScript(t, transactionalOrders(t, map[string]string{"log.message.timestamp.type": "LogAppendTime"})+page+
		prints(readOrders+" --group billing", "a=2 p=poison a=3 b="))
}

func TestBackupPageRestoresARecordThatFittedOnlyCompressed(t *testing.T) {
	page := restoresOrders(shellBlocks(t, "topic-backup.md", 3))
	runScript(t, stuckGroup+"printf '%02600000d\\n' 0 | millrace produce orders --codec gzip --batch-bytes 3000000\n"+page)
}

func TestBackupPageSkipsNothingAfterDeleteRecords(t *testing.T) {
	blocks := shellBlocks(t, "topic-backup.md", 3)
	runScript(t, stuckGroup+"millrace topic delete-records orders --partition 0 --before 3\n"+blocks[0]+
		"millrace topic delete orders\n"+blocks[1]+blocks[2]+groupReads("6 7 8 9 102 103 104"))
}
