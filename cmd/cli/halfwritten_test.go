package cli

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"millrace/cmd/cli/base"
)

func TestProduceWritesAllOfAFileOrNothing(t *testing.T) {
	t.Parallel()
	b := servePiped(t, t.TempDir())
	check, n := commandChecker(t, "--timeout 1m -b "+b.Listeners), 0
	f := func(text, flags, fault, want string, create ...string) {
		t.Helper()
		n++
		topic := fmt.Sprint("t", n)
		b.must("", append([]string{"topic", "create", topic}, create...)...)
		check(min(len(fault), 1), fmt.Sprintf("produce %s %s --file %s", topic, flags, inputFile(t, text)), fault)
		if got := b.must("", "consume", topic, "-K", "="); got != want {
			t.Errorf("%.50q %s: the topic has %.50q, want %.50q", text, flags, got, want)
		}
	}
	f("\ufeffa:1\r\n\r\nb:2\r\n \r\n\r\n", "-K :", "", "a=1\nb=2\n")
	f("\xff\xfea\x00:\x001\x00\r\x00\n\x00", "-K :", "", "a=1\n")
	f("a\n\nb\n\n\n", "", "", "=a\n=\n=b\n")
	f("\ufeffa\n\n", "--raw", "", "=\ufeffa\n=\n")
	f("a:1\nb\n", "-K :", `line 2 has no key separator ":"; nothing was written`, "")
	f("a\n", "--skip 2", "more than the input's 1 record", "")
	f("a:1\rb:2", "-K :", "CR alone", "")
	f("MSH|a\rPID|b\r", "", "", "=MSH|a\rPID|b\n")
	check(0, "produce t1 --file "+inputFile(t, "a\rb"), "become one record")
	large := "a\n\n" + strings.Repeat("x", 2000)
	f(large, "--batch-bytes 1000", "line 3: a record of 2000 bytes", "")
	f(large, "", "line 3: a record of 2000 bytes", "", "-c", "max.message.bytes=1000")
	f(strings.Repeat("a\n", 1000), "", "", strings.Repeat("=a\n", 1000), "-c", "max.message.bytes=1000")
	const good = `{"key":"a","value":"1"}` + "\n"
	f("\ufeff[\n"+good+","+good+"]\n[]", "-f json", "", "a=1\na=1\n")
	f("["+good, "-f json", "the input ends", "")
	f("["+good+good+"]", "-f json", "line 2: not JSON", "")
	f(good+"{\"value\":\"caf\xe9\"}", "-f json", "line 2: not UTF-8", "")
	f(good+`{"value":"2","partition":1}`, "-f json", "has no partition 1", "")
	f(good+`{"value":"2"}`, "-f json", "needs a key", "", "-c", "cleanup.policy=compact")
}

func TestProduceContinuesAPipeWithoutDuplicates(t *testing.T) {
	t.Parallel()
	b := servePiped(t, t.TempDir())
	b.must("", "topic", "create", "a")
	in, pipe := io.Pipe()
	defer pipe.Close()
	var errOut strings.Builder
	a := &base.App{Args: strings.Fields("produce a -K : --skip 1 --timeout 1m -b " + b.Listeners), In: in, Out: io.Discard, Err: &errOut}
	code := make(chan int, 1)
	go func() { code <- Run(a); in.Close() }()
	io.WriteString(pipe, "k:0\nk:1\n")
	for began := time.Now(); b.must("", "consume", "a") == ""; time.Sleep(20 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			t.Fatal("the first record is held back")
		}
	}
	io.WriteString(pipe, "k:2\n3\nk:4\n")
	if <-code != 1 || !strings.Contains(errOut.String(), "2 records written; to continue, repeat the command with --skip 3") {
		t.Fatal(errOut.String())
	}
	b.must("k:0\nk:1\nk:2\nk:3\nk:4\n", "produce", "a", "-K", ":", "--skip", "3")
	if got := b.must("", "consume", "a"); got != "1\n2\n3\n4\n" {
		t.Errorf("the topic has %q", got)
	}
}
