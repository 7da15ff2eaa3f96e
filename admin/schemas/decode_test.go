package schemas

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	"millrace/admin/schemas/schemastest"
)

const proto3 = `syntax = "proto3"; `

func outcome(ctx context.Context, r *Registry, data string) string {
	switch d := r.Decode(ctx, []byte(data)); {
	case d == nil:
		return "raw"
	case d.Err != nil:
		return "error: " + d.Err.Error()
	default:
		return d.Format + " " + string(d.JSON)
	}
}

// field is a length-delimited Protobuf field.
func field(number byte, content string) string {
	return string(binary.AppendUvarint([]byte{number<<3 | 2}, uint64(len(content)))) + content
}

func TestDecode(t *testing.T) {
	mock := schemastest.Start(t)
	r := New(mock.URL+"/", schemastest.UserInfo)
	f := func(data, want string) {
		t.Helper()
		if got := outcome(t.Context(), r, data); got != want {
			t.Errorf("%q:\n got %s\nwant %s", data, got, want)
		}
	}
	f("plain", "raw")
	f("\x00\x00\x00\x00\x00\x00\x00\x07", "raw")
	f(mock.Add("j", JSON, `{}`, "absent")+`{"z": 12345678901234567890.50, "a": 1}`, `JSON {"z":12345678901234567890.50,"a":1}`)

	mock.Add("geo.Place", Avro,
		`{"type":"record","name":"geo.Place","fields":[{"name":"zip","type":"int"},{"name":"city","type":"string"}]}`)
	order := mock.Add("order", Avro, `{"type":"record","name":"Order","fields":[{"name":"id","type":"long"},
		{"name":"to","type":["null","geo.Place"]},
		{"name":"total","type":{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}},{"name":"f","type":"float"},
		{"name":"state","type":{"type":"enum","name":"S","symbols":["NEW","PAID"]}},
		{"name":"at","type":{"type":"long","logicalType":"timestamp-millis"}},
		{"name":"tags","type":{"type":"map","values":{"type":"array","items":"bytes"}}}]}`, "geo.Place")
	f(order+"\xfe\xff\xff\xff\xff\xff\xff\xff\xff\x01\x02\x0e\x06<b>\x04\x04\xe2\x00\x00\xc0\x7f\x02\x0a\x02\x02k\x02\x02\xff\x00\x00",
		`AVRO {"id":9223372036854775807,"to":{"zip":7,"city":"<b>"},"total":12.50,"f":"NaN","state":"PAID",`+
			`"at":"1970-01-01T00:00:00.005Z","tags":{"k":["/w=="]}}`)
	list := mock.Add("list", Avro, `{"type":"record","name":"L","fields":[{"name":"z","type":"int"},{"name":"next","type":["null","L"]}]}`)
	f(list+"\x02\x02\x04\x00", `AVRO {"z":1,"next":{"z":2,"next":null}}`)
	f(list+"\x02\x00rest", "error: 4 bytes follow the value")
	f(mock.Add("nested", Avro, `{"type":"record","name":"A","namespace":"n","fields":[
		{"name":"b","type":{"type":"record","name":"B","fields":[
		{"name":"y","type":{"type":"int","logicalType":"date"}},
		{"name":"x","type":{"type":"int","logicalType":"time-millis"}}]}}]}`)+"\x02\x02",
		`AVRO {"b":{"y":"1970-01-02","x":"00:00:00.001"}}`)
	f(mock.Add("bytes", Avro, `"bytes"`)+"\xff", `AVRO "/w=="`)

	mock.Add("geo/place.proto", Protobuf, proto3+`package geo; message Place { string city = 1; }`)
	p := mock.Add("p", Protobuf, proto3+`import "geo/place.proto"; import "google/protobuf/timestamp.proto";
		import "google/protobuf/any.proto";
		import "confluent/meta.proto"; import "confluent/type/decimal.proto"; import "google/type/date.proto";
		import "google/type/timeofday.proto"; import "google/type/money.proto";
		message Order { int64 order_id = 1 [(confluent.field_meta) = {doc: "d"}]; geo.Place to = 2;
			google.protobuf.Timestamp at = 3; google.protobuf.Any more = 4; }
		message Outer { message Inner { repeated int32 n = 1; } }`, "geo/place.proto")
	f(p+"\x00\x08\x07"+field(2, field(1, "Oslo"))+field(3, "\x08\x01")+field(4, field(1, "x/geo.Place")+field(2, field(1, "Rom"))),
		`PROTOBUF {"order_id":"7","to":{"city":"Oslo"},"at":"1970-01-01T00:00:01Z","more":{"@type":"x/geo.Place","city":"Rom"}}`)
	f(p+"\x04\x02\x00"+field(1, "\x01\x02"), `PROTOBUF {"n":[1,2]}`)
	// message M { optional int32 n = 1; optional int32 o = 2; }
	descriptor := field(4, field(1, "M")+field(2, field(1, "n")+"\x18\x01\x20\x01\x28\x05")+
		field(2, field(1, "o")+"\x18\x02\x20\x01\x28\x05"))
	f(mock.Add("serialized", Protobuf, base64.StdEncoding.EncodeToString([]byte(descriptor)))+"\x00\x08\x07", `PROTOBUF {"n":7}`)
	for _, index := range []string{"", "\x01", "\x02", "\x02\x04", "\x02\x01", "\x7e\x00\x00"} {
		f(p+index, "error: the message index names no message of the schema")
	}

	const unknown = "error: the schema registry answers 404 Not Found to /schemas/ids/99"
	f("\x00\x00\x00\x00\x63", unknown)
	asked := mock.Requests.Load()
	f(list+"\x02\x00", `AVRO {"z":1,"next":null}`)
	if mock.Requests.Load() != asked {
		t.Error("a schema was fetched twice")
	}
}

func TestProtobufFieldsAtTheirDefaultHaveThatValue(t *testing.T) {
	mock := schemastest.Start(t)
	r := New(mock.URL, schemastest.UserInfo)
	f := func(schema, payload, want string) {
		t.Helper()
		if got := outcome(t.Context(), r, mock.Add("", Protobuf, schema)+"\x00"+payload); got != "PROTOBUF "+want {
			t.Errorf("%s:\n got %s\nwant %s", schema, got, want)
		}
	}
	f(proto3+`message M { int64 id = 1; bool paid = 2; S state = 3; string note = 4; repeated int32 n = 5;
		optional int32 maybe = 6; oneof choice { int32 a = 7; } M next = 8; } enum S { NEW = 0; }`,
		"", `{"id":"0","paid":false,"state":"NEW","note":"","n":[]}`)
	f(proto3+`import "google/protobuf/any.proto"; message M { I one = 1; repeated I all = 2; map<string, I> by = 3;
		google.protobuf.Any any = 4; } message I { int32 n = 1; }`,
		field(1, "")+field(2, "")+field(3, field(1, "k"))+field(4, field(1, "x/I")),
		`{"one":{"n":0},"all":[{"n":0}],"by":{"k":{"n":0}},"any":{"@type":"x/I","n":0}}`)
	f(`edition = "2023"; option features.field_presence = IMPLICIT;
		message M { int32 a = 1; int32 b = 2 [features.field_presence = EXPLICIT]; }`, "", `{"a":0}`)
	f(`message M { optional int32 a = 1; }`, "", `{}`)
}

func TestSchemasThatOnlyRegistriesAccept(t *testing.T) {
	mock := schemastest.Start(t)
	r := New(mock.URL, schemastest.UserInfo)
	f := func(format, schema, payload, want string, references ...string) {
		t.Helper()
		if got := outcome(t.Context(), r, mock.Add("", format, schema, references...)+payload); got != format+" "+want {
			t.Errorf("%.300s:\n got %s\nwant %s", schema, got, want)
		}
	}
	record := func(name, fields string) string {
		return `{"type":"record","name":"` + name + `","fields":[` + fields + `]}`
	}
	a := func(field, payload, want string) {
		t.Helper()
		f(Avro, record("R", `{"name":"a",`+field+`}`), payload, `{"a":`+want+`}`)
	}
	a(`"type":"string","default":null`, "\x02x", `"x"`)
	a(`"type":["null","int"],"default":"null"`, "\x02\x02", "1")
	a(`"type":"int","default":"0","order":"ASCENDING","aliases":["a"]`, "\x02", "1")
	a(`"type":{"type":"enum","name":"E","symbols":["in-use"],"default":"gone"}`, "\x00", `"in-use"`)
	a(`"type":{"type":"bytes","logicalType":"decimal"}`, "\x02\x07", `"Bw=="`)
	a(`"type":{"type":"bytes","logicalType":"decimal","precision":2,"scale":3}`, "\x02\x07", `"Bw=="`)
	a(`"type":{"type":"bytes","logicalType":"decimal","precision":"9","scale":"2"}`, "\x02\x07", `"Bw=="`)
	a(`"type":{"type":"fixed","name":"F","size":1,"logicalType":"decimal","precision":3}`, "\x07", `"Bw=="`)
	a(`"type":{"type":"fixed","name":"F","size":1,"logicalType":"decimal","precision":2,"scale":1}`, "\x07", "0.7")
	a(`"type":{"type":"string","logicalType":"timestamp-millis","avro.java.string":"String"}`, "\x02x", `"x"`)
	a(`"type":{"type":"string","logicalType":"uuid"}`, "\x02x", `"x"`)
	a(`"type":{"type":"long","logicalType":"unheard-of"}`, "\x02", "1")
	f(Avro, record("db-1.shop.2024_orders", `{"name":"größe","type":"int"}`), "\x02", `{"größe":1}`)
	money := record("shop.Money", `{"name":"units","type":"int"},{"name":"cents","type":"int"}`)
	mock.Add("shop.Price", Avro, record("shop.Price", `{"name":"net","type":`+money+`}`))
	mock.Add("shop.Tax", Avro, record("shop.Tax", `{"name":"due","type":`+money+`}`))
	f(Avro, `["shop.Price","shop.Tax"]`, "\x02\x02\x04", `{"due":{"units":1,"cents":2}}`, "shop.Price", "shop.Tax")
	f(Avro, money, "\x02\x04", `{"units":1,"cents":2}`, "shop.Price")
	f(Avro, `{"type":"int","doc":"`+strings.Repeat("long ", 100_000)+`"}`, "\x02", "1")

	p := func(schema, payload, want string) {
		t.Helper()
		f(Protobuf, schema, "\x00"+payload, want)
	}
	p(proto3+`option (mine) = 1; message M { option (table) = "t"; int32 n = 1 [(rules).min = 1, packed = true]; }`, "\x08\x07", `{"n":7}`)
	p(proto3+`message M { int32 a_b = 1; int32 aB = 2; optional int32 c = 3; }`, "\x08\x07\x10\x08\x18\x00", `{"a_b":7,"aB":8,"c":0}`)
	p(proto3+`message M { E e = 1; E f = 2; } enum E { option allow_alias = true; E_ON = 1; ON = 2; UP = 2; }`,
		"\x08\x02\x10\x09", `{"e":"ON","f":9}`)
	p(proto3+`message M { map<string, int32> m = 1; } service S { rpc Get(Unknown) returns (M); }`,
		field(1, field(1, "k")+"\x10\x07"), `{"m":{"k":7}}`)
	p(`message M { required int32 n = 1 [default = 3]; extensions 5 to 9; extend M { optional int32 x = 5; } }`, "\x08\x07", `{"n":7}`)
	p(`edition = "2023"; message M { M m = 1 [features.message_encoding = DELIMITED]; int32 n = 2; }`, "\x0b\x10\x07\x0c", `{"m":{"n":7}}`)
	imports := ""
	for name := range commonImports() {
		imports += fmt.Sprintf("import %q; ", name)
	}
	p(proto3+imports+`message M { google.type.DayOfWeek day = 1; google.type.Date on = 2; }`,
		"\x08\x07"+field(2, "\x10\x05"), `{"day":"SUNDAY","on":{"year":0,"month":5,"day":0}}`)
}

// avroChain returns a union of n records. Each has the given fields, with @ replaced by the name of the previous record.
func avroChain(n int, fields string) string {
	types := []string{`{"type":"record","name":"R0","fields":[]}`}
	for i := range n {
		types = append(types, fmt.Sprintf(`{"type":"record","name":"R%d","fields":[%s]}`,
			i+1, strings.ReplaceAll(fields, "@", fmt.Sprint("R", i))))
	}
	return "[" + strings.Join(types, ",") + "]"
}

func TestHostileInputCostsLittle(t *testing.T) {
	if testing.Short() {
		t.Skip("it takes some seconds")
	}
	mock := schemastest.Start(t)
	r := New(mock.URL, schemastest.UserInfo)
	f := func(name, data, want string) {
		t.Helper()
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		got := outcome(t.Context(), r, data)
		runtime.ReadMemStats(&after)
		allocated := (after.TotalAlloc - before.TotalAlloc) >> 20
		t.Logf("%s: %d MiB", name, allocated)
		if !strings.HasPrefix(got, "error: ") || !strings.Contains(got, want) || len(got) > 500 || allocated > 256 {
			t.Errorf("%s: %.600s after allocating %d MiB, want an error with %q", name, got, allocated, want)
		}
	}
	long := strings.Repeat("n", 400)
	f("doubling records", mock.Add("", Avro, avroChain(60, `{"name":"a","type":"@"},{"name":"b","type":"@"}`))+"\x78", "expands")
	f("doubling defaults", mock.Add("", Avro,
		avroChain(22, `{"name":"a","type":"@","default":{}},{"name":"b","type":"@","default":{}}`))+"\x2c", "")
	f("a long chain", mock.Add("", Avro, avroChain(3000, `{"name":"a","type":"@"}`))+"\x01", "")
	f("nulls", mock.Add("", Avro, `{"type":"array","items":{"type":"array","items":"null"}}`)+
		"\x80\x80\x01"+strings.Repeat("\x80\x40\x00", 8192)+"\x00", "expands")
	f("long decimals", mock.Add("", Avro,
		`{"type":"array","items":{"type":"bytes","logicalType":"decimal","precision":9000,"scale":9000}}`)+
		"\x80\x80\x01"+strings.Repeat("\x02\x01", 8192)+"\x00", "expands")
	f("a huge count", mock.Add("", Avro, `{"type":"array","items":"long"}`)+"\xfe\xff\xff\xff\x0f", "")
	f("a huge length", mock.Add("", Avro, `"string"`)+"\xfe\xff\xff\xff\x0f", "")
	f("a huge fixed", mock.Add("", Avro, `{"type":"fixed","name":"F","size":2000000000}`), "")
	f("a record in itself", mock.Add("", Avro, `{"type":"record","name":"R","fields":[{"name":"r","type":"R"}]}`), "")
	f("a long namespace", mock.Add("", Avro, `{"type":"fixed","name":"F","size":1,"namespace":"`+long+long+long+`"}`), "1000 bytes")
	f("a deep schema", mock.Add("", Avro, strings.Repeat("[", 200_000)), "cannot be used")
	f("a large schema", mock.Add("", Avro, strings.Repeat(" ", schemaBytesMax+1)), "larger than")
	f("a cycle", mock.Add("self", Avro, `"self"`, "self"), "cannot be used")

	tree := mock.Add("", Protobuf, proto3+"enum E { "+long+" = 0; } message T { repeated T t = 1; repeated E e = 2; }") + "\x00"
	f("empty messages", tree+strings.Repeat(field(1, ""), 1<<20), "expands")
	f("long defaults", mock.Add("", Protobuf, proto3+"message T { repeated T t = 1; bool "+long+" = 2; }")+"\x00"+
		strings.Repeat(field(1, ""), 30_000), "expands")
	f("long symbols", tree+field(2, strings.Repeat("\x00", 100_000)), "expands")
	deep := ""
	for range 200 {
		deep = field(1, deep)
	}
	f("deep messages", tree+deep, "nested")
	f("a cut message", tree+"\x0a\x7f", "")
	f("a large value", tree+strings.Repeat("x", encodedBytesMax), "larger than")
	f("an import of a file", mock.Add("", Protobuf, proto3+`import "decode_test.go";`), "not among its references")
	f("deep types", mock.Add("", Protobuf, proto3+strings.Repeat("message M{", 1000)+strings.Repeat("}", 1000)), "nested too deep")
	f("deep options", mock.Add("", Protobuf,
		proto3+"option (a) = "+strings.Repeat("{a", 1000)+"{}"+strings.Repeat("}", 1000)+";"), "nested too deep")
	untyped := field(4, field(1, "M")+field(2, field(1, "m")+"\x18\x01\x20\x01\x28\x0b"))
	f("a message field without a type",
		mock.Add("", Protobuf, base64.StdEncoding.EncodeToString([]byte(untyped)))+"\x00\x0a\x02\x08\x01", "")
	f("deep JSON", mock.Add("", JSON, "{}")+strings.Repeat("[", 1<<20), "depth")
	f("another format", mock.Add("", "XML", "<a/>"), "is not AVRO")
}

func TestRegistryIsAskedAtItsAddressAlone(t *testing.T) {
	mock := schemastest.Start(t)
	value := mock.Add("", Avro, `"int"`) + "\x02"
	redirecting := httptest.NewServer(http.RedirectHandler(mock.URL+"/schemas/ids/1", http.StatusFound))
	defer redirecting.Close()
	if got := outcome(t.Context(), New(redirecting.URL, schemastest.UserInfo), value); !strings.Contains(got, "302") ||
		mock.Requests.Load() != 0 {
		t.Errorf("a redirect: %s", got)
	}
	if got := outcome(t.Context(), New(mock.URL, "reader:mistyped"), value); !strings.Contains(got, "401") ||
		strings.Contains(got, "mistyped") {
		t.Errorf("a wrong password: %s", got)
	}
}

func TestFetchOutlastsItsCaller(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	gone := make(chan struct{})
	var requests atomic.Int32
	slow := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		requests.Add(1)
		cancel()
		<-gone
		panic(http.ErrAbortHandler)
	}))
	defer slow.Close()
	r := New(slow.URL, "")
	if got := outcome(ctx, r, "\x00\x00\x00\x00\x01"); !strings.Contains(got, "canceled") {
		t.Errorf("who gives up gets %s", got)
	}
	close(gone)
	if got := outcome(t.Context(), r, "\x00\x00\x00\x00\x02"); !strings.Contains(got, "does not answer") || requests.Load() != 1 {
		t.Errorf("another schema gets %s after %d requests", got, requests.Load())
	}
}

func TestCacheIsBounded(t *testing.T) {
	r := New("unused", "")
	for id := range int32(10_000) {
		r.remember(id%5000, &schema{bytes: entryBytes})
	}
	if n := len(r.cache); n != cacheBytesMax/entryBytes || r.cachedBytes != n*entryBytes {
		t.Errorf("%d entries count for %d bytes", n, r.cachedBytes)
	}
}
