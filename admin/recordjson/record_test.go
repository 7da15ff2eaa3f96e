package recordjson

import (
	"bytes"
	"encoding/json"
	"reflect"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"
)

// marshal returns the line that encoding/json writes for v.
func marshal(t *testing.T, v any) string {
	t.Helper()
	var b bytes.Buffer
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(v); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// fill sets every field of a struct, so that a new one cannot be left out of AppendLine unnoticed.
func fill(v reflect.Value) {
	switch target := v.Addr().Interface().(type) {
	case *Optional:
		*target, _ = ToText([]byte("<a>\n"))
	case *json.RawMessage:
		*target = json.RawMessage("{\"a\": [1,\n \"<\u2028\"]}")
	case *[]Header:
		*target = make([]Header, 3) // The second stays empty.
		fill(v.Index(0))
		fill(v.Index(2))
	case *string:
		*target = `"é"`
	case *Record, *Header:
		for i := range v.NumField() {
			fill(v.Field(i))
		}
	default:
		if v.CanInt() {
			v.SetInt(-7)
			return
		}
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem())
	}
}

func TestAppendLineFollowsTheTags(t *testing.T) {
	var full Record
	fill(reflect.ValueOf(&full).Elem())
	for _, j := range []Record{{}, full, New(&kgo.Record{Value: []byte{}, Headers: []kgo.RecordHeader{{}}})} {
		got, err := j.AppendLine([]byte("before"))
		if want := "before" + marshal(t, j); err != nil || string(got) != want {
			t.Errorf("got  %s, %v\nwant %s", got, err, want)
		}
	}

	if _, err := (&Record{KeyDecoded: []byte("{"), ValueDecoded: []byte("1")}).AppendLine(nil); err == nil {
		t.Error("a decoded key that is not JSON was written")
	}
	if got, want := string(appendQuoted(nil, []byte("a\xffb"))), `"a\ufffdb"`; got != want {
		t.Errorf("an invalid byte gives %s, want %s", got, want)
	}
}

// FuzzLineRoundTrip checks that text is escaped as encoding/json does it, and that the Parser takes every line that consume writes.
func FuzzLineRoundTrip(f *testing.F) {
	var ascii []byte
	for c := range byte(utf8.RuneSelf) {
		ascii = append(ascii, c)
	}
	for _, text := range []string{"", string(ascii), "é\u2027\u2028\u2029\ufffd😀", "\xff", "a\xe2\x80", `{"a":"\\"}`} {
		f.Add([]byte(text))
	}

	f.Fuzz(func(t *testing.T, b []byte) {
		if got := string(appendQuoted(nil, b)) + "\n"; utf8.Valid(b) && got != marshal(t, string(b)) {
			t.Errorf("got  %swant %s", got, marshal(t, string(b)))
		}

		b = NotNil(b)
		r := &kgo.Record{Partition: 3, Timestamp: time.UnixMilli(7), Value: b, Headers: []kgo.RecordHeader{{Key: string(b), Value: b}}}
		j := New(r)
		line, _ := j.AppendLine(nil)
		j, size := new(Parser).Parse(line)
		if back, err := j.Kafka(); size != len(line)-1 || !reflect.DeepEqual(back, r) {
			t.Errorf("%d bytes of %s give %+v, %v; want %+v", size, line, back, err, r)
		}
	})
}

// FuzzParserAgreesWithEncodingJSON checks whatever the Parser takes, at each length of the text.
func FuzzParserAgreesWithEncodingJSON(f *testing.F) {
	for _, text := range []string{
		`{"topic":"t","partition":1,"offset":7,"leader_epoch":0,"topic_partitions":2,"timestamp":9,"timestamp_type":"create",` +
			`"key":null,"value":"","headers":[{"key":"h","value":null},{"key_base64":"/w==","value_base64":""},{}],"delivery_count":2}`,
		"\r\n{ \"value\" :\t\"\\/\\u00fc\\ud83d\\ude00é\" , \"headers\" : [ ] , \"key_base64\": \"\" } {}",
		`{"value":"a","value":null}`, `{"value":null,"value":"a"}`, `{"headers":[{"key":"a"}],"headers":[{"value":"b"}]}`,
		`{"value":"\ud83d"}`, `{"value":"\ude00\ud83d"}`, `{"value":"\u+123"}`, `{"value":"\x"}`, "{\"value\":\"\n\"}", "{\"value\":\"\xff\"}",
		`{"partition":01}`, `{"partition":-1}`, `{"partition":1.0}`, `{"partition":1e1}`, `{"partition":2147483648}`, `{"partition":null}`,
		`{"value":nullx}`, `{"value":"a",}`, `{,}`, `{"value""a"}`, `{"key":"a" "value":"a"}`, `{"headers":[{},]}`, `{"headers":[null]}`,
		`{"Value":"a"}`, `{"v\u0061lue":"a"}`, `{"other":1}`, `{"headers":[{"name":"a"}]}`, `{}`, `[]`,
	} {
		f.Add([]byte(text))
	}

	f.Fuzz(func(t *testing.T, text []byte) {
		var p Parser
		for end := range min(len(text), 300) + 1 {
			got, size := p.Parse(text[:end])
			if size == 0 {
				continue
			}

			var want Record
			d := json.NewDecoder(bytes.NewReader(text[:end]))
			d.DisallowUnknownFields()
			if err := d.Decode(&want); err != nil || d.InputOffset() != int64(size) || !utf8.Valid(text[:size]) || !reflect.DeepEqual(got, want) {
				t.Fatalf("%d bytes of %s give %+v; want %+v, %v", size, text[:end], got, want, err)
			}
		}
	})
}
