package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func inputFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "input")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// commandChecker returns a function that runs a command line, followed by suffix, and checks exit code and output.
func commandChecker(t *testing.T, suffix string) func(code int, line, want string) {
	return func(code int, line, want string) {
		t.Helper()
		got, out, errOut := run(t, "", strings.Fields(line+" "+suffix)...)
		if got != code || !strings.Contains(out+errOut, want) || want == "" && out != "" {
			t.Errorf("%s: code %d, %.500q; want %d and %q", line, got, out+errOut, code, want)
		}
	}
}

func TestKafkaHabits(t *testing.T) {
	t.Parallel()
	f := commandChecker(t, "")
	f(0, "--version", "millrace v1.2.3")
	file := inputFile(t, "num.partitions=4711\n")
	f(0, "serve --print-config "+file, "4711")
	f(0, "start --print-config "+file+" --override num.partitions=4712", "4712")
	f(2, "run a --config b", "takes one settings file")

	b := servePiped(t, t.TempDir())
	f(1, "top --interval PT1S --timeout 1m --admin http://"+b.Admin+"/#topics", "asks for a token")
	f = commandChecker(t, "--bootstrap-server PLAINTEXT://"+b.Listeners+" --timeout PT1M")
	f(2, "topic bogus", `there is no command "topic bogus"`)
	f(2, "toppic list", `did you mean "topic"?`)
	f(2, "topic", "needs one of its commands")
	f(2, "topics --list --zookeeper z", "there is no ZooKeeper")
	f(0, "topics --describe --json", "[]")
	f(0, "topics --create --topic orders --partitions 1", "orders")
	f(0, "topics --describe", "orders")
	f(2, "consume orders --formatter-property print.key=true", "use --key-separator")
	f(0, "topic ls", "orders")
	f(0, `produce --topic orders -K \t --timestamp 2020-01-31T12:00:00.000 --file `+inputFile(t, "k\tv\n"), "produced 1 record")
	for _, from := range []string{"--from-beginning", "-o earliest", "--offset beginning", "-o 2020-01-31", "-o time:-1"} {
		f(0, `consume -t orders -K \t --max-messages 1 `+from, "k\tv\n")
	}
	f(0, "consume orders -o latest", "")
	f(2, "consume orders -o latest --from-beginning", "give one")
	f(2, "topic delete-records orders --before earliest", "say which records to delete")
	reset := "consumer-groups --reset-offsets --group g --topic orders --dry-run --export "
	f(0, reset+"--to-datetime 2020-01-31T12:00:00.000", "orders,0,0\n")
	f(0, reset+"--to-datetime 2020-01-31T12:00:00.001", "orders,0,1\n")
	f(0, reset+"--by-duration P0DT1H", "orders,0,1\n")
	f(0, reset+"--by-duration P36500D", "orders,0,0\n")
	f(2, reset+"--to-latest --execute", "either --dry-run or --execute")
}
