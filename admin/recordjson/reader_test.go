package recordjson

import (
	"bytes"
	"errors"
	"io"
	"reflect"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// TestRecordRoundTrip checks that a record survives conversion to JSON and back.
func TestRecordRoundTrip(t *testing.T) {
	f := func(r *kgo.Record, want string) {
		t.Helper()
		j := New(r)
		line, err := j.AppendLine(nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.TrimSpace(string(line)); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
		back, err := NewReader(bytes.NewReader(line)).Read()
		if err != nil {
			t.Fatal(err)
		}
		back.Topic, back.Offset, back.LeaderEpoch = r.Topic, r.Offset, r.LeaderEpoch
		back.Attrs = r.Attrs
		if !reflect.DeepEqual(back, r) {
			t.Errorf("read back %+v, want %+v", back, r)
		}
	}
	at := time.UnixMilli(1700000000123)
	head := `{"topic":"t","partition":1,"offset":7,"leader_epoch":0,"timestamp":1700000000123,"timestamp_type":"create",`
	record := func(key, value []byte, headers ...kgo.RecordHeader) *kgo.Record {
		return &kgo.Record{Topic: "t", Partition: 1, Offset: 7, Timestamp: at, Key: key, Value: value, Headers: headers}
	}
	f(record(nil, []byte("v")), head+`"key":null,"value":"v"}`)
	f(record([]byte{}, []byte{}), head+`"key":"","value":""}`)
	f(record([]byte("k"), nil), head+`"key":"k","value":null}`)
	f(record([]byte{0xff}, []byte{0xfe, 0}), head+`"key_base64":"/w==","value_base64":"/gA="}`)
	f(record([]byte("<&>"), []byte("é\n")), head+`"key":"<&>","value":"é\n"}`)
	f(record(nil, []byte("v"), kgo.RecordHeader{Key: "h", Value: []byte("1")}, kgo.RecordHeader{Key: "h"},
		kgo.RecordHeader{Key: "\xff", Value: []byte{0xff}},
		kgo.RecordHeader{Key: "", Value: []byte{}}),
		head+`"key":null,"value":"v","headers":[{"key":"h","value":"1"},{"key":"h","value":null},`+
			`{"key_base64":"/w==","value_base64":"/w=="},{"key":"","value":""}]}`)
}

func TestReaderFaults(t *testing.T) {
	f := func(in, want string) {
		t.Helper()
		for _, text := range []io.Reader{strings.NewReader(in), iotest.OneByteReader(strings.NewReader(in))} {
			_, err := ReadAll(text)
			if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
				t.Errorf("%s: %v, want %q", in, err, want)
			}
		}
	}
	f(``, "")
	f(`{"value":"a"}{"value":null}`+"\n\n", "")
	f(`{"value":"a"}{"valu":"b"}`, `input record 2, line 1: unknown field "valu"; a record's fields are key`)
	f(`{"key":"a"}`, "input record 1, line 1: neither value nor value_base64")
	f(`{"value":"a","value_base64":"YQ=="}`, "both given")
	f(`{"value_base64":"!"}`, "value_base64: illegal base64")
	f(`{"value":"a","headers":[{"value":"x"}]}`, "header 0 has no key")
	f(`{"value":1}`, "input record 1, line 1: field value is a number and must be a string or null")
	f("{\"value\":\"a\"}\n\n"+`{"value":"a","partition":"x"}`+"\n{}",
		"input record 2, line 3: field partition is a string and must be a whole number")
	f(`{"value":"a","timestamp":1.5}`, "field timestamp is number 1.5 and must be a whole number")
	f(`{"value":"a","headers":[{"key":"h","value":1}]}`, "must be a string or null")
	f(`{"value":"a","headers":{}}`, "field headers is an object and must be an array")
	f("{\"value\":\"a\"}\n7\n", `input record 2, line 2: a number is not a record; a record is an object`)
	f("{\"value\":\"a\"}\n{\"value\":\n x}", "input record 2, line 3: not JSON")
	f("{\"value\":\"a\"}\n{\"value\":", "input record 2, line 2: the input ends within the record")
	f(`x`, "input record 1, line 1: not JSON")
	f("\r\n [\n {\"Value\":\"a\"} ,\n {\"value\":\"b\"}\n ]\n [ ]\n{\"value\":\"c\"}\n", "")
	f("[{\"value\":\"a\"},\n{\"value\":\nx}]", "input record 2, line 3: not JSON")
	f("[{\"value\":\"a\"},\n{\"key\":true}]", "input record 2, line 2: field key is a bool and must be a string or null")
	f(`[{"value":"a"},]`, "input record 2, line 1: not JSON")
	f(`[,{"value":"a"}]`, "input record 1, line 1: not JSON")
	f(`[{"value":"a"}`, "the input ends within the record")
	f(`[{"value":"a"},`, "the input ends within the record")
	f(`{"value":"a"}]`, "input record 2, line 1: not JSON")
	f(`{"value":"a","headers":[{"name":"h"}]}`, `unknown field "headers.name"`)
	f("[{\"value\":\"a\"}\n{\"value\":\"a\"}]", "input record 2, line 2: not JSON")
	f("{\"value\":\"é\"}\n{\n\"value\":\"caf\xe9\"\n}", "input record 2, line 3: not UTF-8")
	f("\xff", "input record 1, line 1: not UTF-8")
}

// TestReaderOnAnOpenPipe cuts the input at every byte. Each whole record must come without more input, and the rest is no fault.
func TestReaderOnAnOpenPipe(t *testing.T) {
	errPipeOpen := errors.New("the pipe is still open")
	const input = `{"value":"é"} [{"Value":"é"}, {"value":"\u00e9"}]`
	for end := range len(input) + 1 {
		r := NewReader(io.MultiReader(strings.NewReader(input[:end]), iotest.ErrReader(errPipeOpen)))
		for range strings.Count(input[:end], "}") {
			if record, err := r.Read(); err != nil || string(record.Value) != "é" {
				t.Fatalf("%s gives %+v, %v", input[:end], record, err)
			}
		}
		if _, err := r.Read(); !errors.Is(err, errPipeOpen) {
			t.Errorf("%s ends with %v", input[:end], err)
		}
	}
}

func TestReaderConvertsOtherForms(t *testing.T) {
	const (
		own  = `{"partition":2,"timestamp":7,"key":"k","value":null,"headers":[{"key":"h","value":""}]}`
		kcat = `{"topic":"t","partition":2,"offset":0,"tstype":"create","ts":7,"broker":1,"headers":["h",""],"key":"k","payload":null}`
		api  = `{"topic": "t", "partition": 2, "offset": 0, "timestamp": 7, "key": {"bytes": 1, "base64": "aw=="}, "value": {"bytes": -1},
			"headers": [{"key": {"bytes": 1, "text": "h"}, "value": {"bytes": 0, "text": ""}}], "leader_epoch": 0, "producer_id": -1}`
	)
	for _, text := range []string{own + kcat + "\r\n" + api + own, "[" + own + " ,\n" + kcat + "," + api + "," + own + "]"} {
		records, err := ReadAll(strings.NewReader(text))
		if err != nil || len(records) != 4 {
			t.Fatalf("%d records, %v", len(records), err)
		}
		for i, r := range records {
			if !reflect.DeepEqual(r, records[0]) {
				t.Errorf("record %d is %+v, want %+v", i, r, records[0])
			}
		}
	}

	refused := func(record, old, replacement, want string) {
		t.Helper()
		_, err := ReadAll(strings.NewReader(strings.Replace(record, old, replacement, 1)))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", replacement, err, want)
		}
	}
	refused(api, `"topic": "t"`, `"headers_left": 1`, "truncated")
	refused(api, `"topic": "t"`, `"control": true`, "marker of a transaction")
	refused(api, `"topic": "t"`, `"transaction": "aborted"`, "is aborted")
	refused(api, `"topic": "t"`, `"transaction": "open"`, "is open")
	refused(api, `"value": {"bytes": -1},`, ``, "input record 1")
	refused(kcat, `null`, `null,"payload_error":"Invalid CP1 magic byte"`, "has payload_error")
	refused(kcat, `"key":"k"`, `"key":null,"key_error":"Invalid CP1 magic byte"`, "has key_error")
	refused(kcat, `"key":"k"`, `"key":"k","key_schema_id":1`, "has key_schema_id")
	refused(kcat, `null`, `null,"value_schema_id":1`, "has value_schema_id")
}
