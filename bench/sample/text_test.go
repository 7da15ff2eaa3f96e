package sample

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/admin/recordjson"
)

func sampleOf(t *testing.T, text, format string) (*Corpus, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "sample")
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return Read(path, format, 1<<30)
}

func wantValues(t *testing.T, text, format string, want ...string) {
	t.Helper()
	s, err := sampleOf(t, text, format)
	if err != nil {
		t.Fatalf("%q: %v", text, err)
	}
	var got []string
	for _, r := range s.Records {
		got = append(got, string(r.Value))
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%q: got %q, want %q", text, got, want)
	}
}

// protobuf has a string, a number and a nested message, and no zero byte. Its first byte is a line feed.
const protobuf = "\x0a\x08order-17\x10\x2a\x1a\x07\x0a\x05Paris"

func TestSampleAsPeopleSaveIt(t *testing.T) {
	for _, text := range []string{
		"a b\nc\n",
		"a b\nc",
		"a b\rc\r",
		"\ufeffa b\r\nc\r\n",
		"\ufeff\r\n\r\na b\r\n \t\r\n\nc\r\n\r\n",
		"\ufeffa b\n\ufeffc\n",
		"\xff\xfea\x00 \x00b\x00\r\x00\n\x00c\x00",
	} {
		wantValues(t, text, "", "a b", "c")
	}
}

func TestSampleKeepsWhatConsumeWrote(t *testing.T) {
	want := []*kgo.Record{
		{Key: []byte("k"), Value: []byte(protobuf), Headers: []kgo.RecordHeader{{Key: "trace", Value: []byte{0xff, 0}}}},
		{Value: []byte("\x00\x00\x00\x00\x07Avro\r\n\x80")},
		{Key: []byte{0x80}},
	}
	var lines []string
	for _, r := range want {
		line, err := json.Marshal(recordjson.New(r))
		if err != nil {
			t.Fatal(err)
		}
		lines = append(lines, string(line))
	}
	array := "[" + strings.Join(lines, ",") + "]"
	var indented bytes.Buffer
	if err := json.Indent(&indented, []byte(array), "", "  "); err != nil {
		t.Fatal(err)
	}

	fromWindows := "\ufeff\r\n" + strings.Join(lines, "\r\n\r\n\ufeff")
	for _, text := range []string{strings.Join(lines, "\n") + "\n", fromWindows, array, indented.String()} {
		s, err := sampleOf(t, text, "")
		if err != nil || len(s.Records) != len(want) {
			t.Fatalf("%q: %+v, %v", text, s, err)
		}
		for i, r := range s.Records {
			if !reflect.DeepEqual([]any{r.Key, r.Value, r.Headers}, []any{want[i].Key, want[i].Value, want[i].Headers}) {
				t.Errorf("%q: record %d has key %q, value %q and headers %q", text, i, r.Key, r.Value, r.Headers)
			}
		}
		if got := s.Describe(); !strings.Contains(got, "3 records as JSON, 2 with a key and 1 with headers") {
			t.Error(got)
		}
	}
}

func TestSampleOfLinesStaysLines(t *testing.T) {
	for _, line := range []string{`{"sensor":3,"value":21.5}`, `{"key":"a","value":"b"}`, `{"offset":3,"value":7}`, `[1,2]`,
		"caf\xe9 cr\xe8me", "8=FIX.4.2\x019=65\x0135=A\x01", "\x1b[31merror\x1b[0m\tdisk"} {
		wantValues(t, line+"\n"+line, "", line, line)
	}
	if s, err := sampleOf(t, strings.Repeat("text\n", 50)+"a bell\a\n", ""); err != nil || len(s.Records) != 51 {
		t.Errorf("with one odd line: %+v, %v", s, err)
	}
}

// kcatLine is what kcat 1.7.1 prints with -J.
const kcatLine = `{"topic":"t","partition":0,"offset":0,"tstype":"create","ts":1799070977461,"broker":1,"headers":["a","b","c",null],` +
	`"key":"k","payload":"{\"a\":1}"}`

func TestSampleOfKcatHasItsPayloads(t *testing.T) {
	text := "\ufeff% Auto-selecting Consumer mode\r\n" + kcatLine + "\r\n\r\n" + kcatLine + "\r\n% Reached end of topic t [0] at offset 2\r\n"
	wantValues(t, text, "", `{"a":1}`, `{"a":1}`)
	if s, _ := sampleOf(t, text, ""); !strings.Contains(s.Describe(), "(beside 2 comment lines) as JSON, 2 with a key and 2 with headers") {
		t.Error(s.Describe())
	}
}

func TestSampleSkipsCommentsAmongJSON(t *testing.T) {
	wantValues(t, "# orders\n{\"a\":1}\n  // more\n{\"a\":2}\n", "", `{"a":1}`, `{"a":2}`)
	wantValues(t, "# orders\n"+`{"offset":1,"value":"b"}`, "", "b")
	wantValues(t, "# orders\n{\"a\":1}\n", "lines", "# orders", `{"a":1}`)
	wantValues(t, "[1] started\n#tag\n", "", "[1] started", "#tag")
	wantValues(t, "#fff\n#000\n", "", "#fff", "#000")
}

func TestSampleSkipsCommentsAbovePlainText(t *testing.T) {
	const text = "# words\n\n// more\nplain\n#tag\n"
	wantValues(t, text, "", "plain", "#tag")
	wantValues(t, text, "lines", "# words", "// more", "plain", "#tag")
	if s, err := sampleOf(t, text, ""); err != nil || !strings.Contains(s.Describe(), "2 records (beside 2 comment lines)") {
		t.Errorf("%+v, %v", s, err)
	}
}

func TestSampleFormatDecides(t *testing.T) {
	wantValues(t, `{"key":"a","value":"b"}`, "json", "b")
	wantValues(t, `{"offset":1,"value":"b"}`, "lines", `{"offset":1,"value":"b"}`)
	wantValues(t, "a\x02b", "lines", "a\x02b")
	if s, _ := sampleOf(t, `{"key":"a","value":"b"}`, ""); !strings.Contains(s.Describe(), "--sample-format json") {
		t.Error(s.Describe())
	}
}

func TestSampleIsRefused(t *testing.T) {
	f := func(text, format, want string) {
		t.Helper()
		if _, err := sampleOf(t, text, format); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
	const consumed = `{"offset":1,"timestamp_type":"create","value":"a"}` + "\n"
	f("", "", "no records")
	f("\ufeff\r\n \r\n", "", "no records")
	f("[]", "json", "no records")
	f("\x1f\x8b\x08\x00", "", "not a whole gzip file")
	f("\x28\xb5\x2f\xfd\x00", "", "neither gzip nor xz")
	f(`[{"a":1},{"a":2}]`, "", "jq -c '.[]'")
	f(`{"partition":0,"offset":1,"value":{"a":1}}`, "", "field value is an object")
	f(strings.Repeat(protobuf+"\n", 20), "", "--format json")
	f(strings.Repeat("\x0a\xd2\x01"+strings.Repeat("a", 210)+"\n", 20), "", "--format json")
	f("\x00\x00\x00\x00\x07Avro\n", "", "--format json")
	f("{\n \"a\": 1\n}\n", "", "jq -c")
	f(consumed+consumed[:20], "", "record 2, line 2: the input ends within the record")
	f(consumed+`{"value_base64":"?"}`, "", "record 2, line 2: value_base64")
	f(`{"offset":1,"timestamp_type":"create","valu":"a"}`, "", `unknown field "valu"`)
	f("# a\n"+consumed+"{", "", "record 2, line 3")
	f(strings.Replace(kcatLine, `"k"`, "\"\xff\"", 1), "", "keeps binary records whole")
	f(strings.Replace(kcatLine, `"k"`, `{"id":1}`, 1), "", "field key of this record of kcat has an unexpected object")
	f(strings.Replace(kcatLine, "1799070977461", `"now"`, 1), "", "field ts of this")
	f("text", "json", "not JSON")
}
