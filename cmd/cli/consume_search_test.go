package cli

import (
	"bytes"
	"strings"
	"testing"

	"millrace/admin/schemas/schemastest"
	"millrace/cmd/cli/base"
	"millrace/test/brokertest"
)

func TestConsumeSearches(t *testing.T) {
	registry, b := schemastest.Start(t), brokertest.Start(t, nil)
	topic := b.NewTopic(t, 1, nil)
	const python, compact = `{"name": "M\u00fcller", "city": "Oslo"}`, `{"city":"Bergen","total":7}`
	avro := registry.Add("v", "AVRO", `{"type":"record","name":"R","fields":[{"name":"city","type":"string"}]}`) + "\x08Oslo"
	batch := brokertest.BatchOf(python, compact, avro, "to Oslo")
	batch.Records[1].Headers = []brokertest.Header{{Key: "trace", Value: []byte("abc")}}
	brokertest.Dial(t, b.Addr).MustProduce(topic, 0, batch)
	f := func(want string, args ...string) {
		t.Helper()
		var out, errOut bytes.Buffer
		a := &base.App{Args: append([]string{"consume", topic.Name, "--broker", b.Addr, "--schema-registry", registry.URL}, args...),
			Environ: []string{registryLoginVariable + "=" + schemastest.UserInfo}, Out: &out, Err: &errOut, Context: t.Context()}
		if code := Run(a); code != 0 || strings.TrimSpace(out.String()+errOut.String()) != want {
			t.Errorf("%q: code %d, %s%s; want %s", args, code, &out, &errOut, want)
		}
	}

	f(python, "--search", "Müller")
	f("", "--search", "müller")
	f(python, "--search", "müller", "-i")
	f(compact, "--search", "abc")
	f(python+"\n"+`{"city":"Oslo"}`, "--search", `"city": "Oslo"`)
	f(python+"\n"+`{"city":"Oslo"}`+"\nwarning: the search left out 1 record that it could not read, the first at partition 0 offset 3: "+
		"--where needs JSON, and binary values need --schema-registry or --value-format", "--where", `.city == "Oslo"`)
	f(compact, "--where", `.total > 5`, "--count", "1")
	f(python, "--where", `.city == "Oslo"`, "--search", "name")
	f("warning: --search looks for this as text; --where compares a field", "--search", `.city == "Oslo"`)

	wantOutput(t, 2, `--where: expected a text in quotes`, "consume t --where .city==Oslo")
	wantOutput(t, 2, "would lose the records that do not match", "consume t --search a --group g")
	wantOutput(t, 2, "would lose the records that do not match", "consume t --where .a==1 --share g")
	wantOutput(t, 2, "--search is empty", "consume t --search=")
}

func TestConsumeComparesProtobufByItsSchema(t *testing.T) {
	registry, b := schemastest.Start(t), brokertest.Start(t, nil)
	topic := b.NewTopic(t, 1, nil)
	header := registry.Add("v", "PROTOBUF", `syntax = "proto3";
		message Order { int64 id = 1; uint64 cents = 2; bool paid = 3; State state = 4; } enum State { NEW = 0; SENT = 1; }`) + "\x00"
	brokertest.Dial(t, b.Addr).MustProduce(topic, 0,
		brokertest.BatchOf(header+"\x08\x7b\x10\xe8\x07", header+"\x08\x01\x10\x5a\x18\x01\x20\x01"))
	f := func(want string, args ...string) {
		t.Helper()
		var out bytes.Buffer
		a := &base.App{Args: append([]string{"consume", topic.Name, "--broker", b.Addr}, args...),
			Environ: []string{registryLoginVariable + "=" + schemastest.UserInfo}, Out: &out, Err: &out, Context: t.Context()}
		if code := Run(a); code != 0 || !strings.HasPrefix(out.String(), want) || strings.Count(out.String(), "\n") != 1 {
			t.Errorf("%q: code %d, %s; want %s", args, code, &out, want)
		}
	}

	for _, where := range []string{`.id == 123`, `.id == "123"`, `.cents > 500`, `.cents > "500"`, `.paid == false`, `.state == "NEW"`} {
		f(`{"id":"123","cents":"1000","paid":false,"state":"NEW"}`, "--where", where, "--schema-registry", registry.URL)
	}
	f("warning: the search left out 2 records that it could not read", "--where", ".id == 123")
	f("warning: the search left out 2 records that it could not read", "--search", "SENT")
}
