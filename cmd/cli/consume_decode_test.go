package cli

import (
	"bytes"
	"strings"
	"testing"

	"millrace/admin/schemas/schemastest"
	"millrace/cmd/cli/base"
	"millrace/test/brokertest"
)

func TestConsumeDecodesBySchemas(t *testing.T) {
	registry, b := schemastest.Start(t), brokertest.Start(t, nil)
	topic := b.NewTopic(t, 1, nil)
	const unknown = "\x00\x00\x00\x00\x63x"
	header := registry.Add("v", "AVRO", `{"type":"record","name":"R","fields":[{"name":"n","type":"long"}]}`)
	batch := brokertest.BatchOf(header+"\x0e", "plain", unknown, unknown)
	batch.Records[0].Key = []byte(registry.Add("k", "AVRO", `"string"`) + "\x02k")
	brokertest.Dial(t, b.Addr).MustProduce(topic, 0, batch)
	consume := func(args ...string) (string, string) {
		t.Helper()
		var out, errOut bytes.Buffer
		a := &base.App{Args: append([]string{"consume", topic.Name, "--broker", b.Addr, "--schema-registry", registry.URL}, args...),
			Environ: []string{registryLoginVariable + "=" + schemastest.UserInfo}, Out: &out, Err: &errOut, Context: t.Context()}
		if code := Run(a); code != 0 {
			t.Fatalf("code %d: %s", code, &errOut)
		}
		return out.String(), errOut.String()
	}
	consume("--count", "1")
	if n := registry.Requests.Load(); n != 1 {
		t.Errorf("%d schemas were fetched to print one value without its key", n)
	}
	out, warnings := consume("-K", "=")
	if out != `"k"={"n":7}`+"\n=plain\n="+unknown+"\n="+unknown+"\n" || strings.Count(warnings, "404") != 1 {
		t.Errorf("lines: %q, with %q", out, warnings)
	}
	out, _ = consume("--format", "json")
	if !strings.Contains(out, `"key_decoded":"k","value_schema_id":1,"value_decoded":{"n":7}`) || strings.Count(out, `"value_error"`) != 2 {
		t.Errorf("json: %s", out)
	}
	if code, _, errOut := run(t, out, "produce", topic.Name, "--broker", b.Addr, "--format", "json"); code != 0 {
		t.Errorf("produce does not take what consume prints: %s", errOut)
	}
	for _, address := range []string{"localhost:8081", "file:///schemas", "http://user:secret@localhost", "http://a,http://b"} {
		if code, _, errOut := run(t, "", "consume", topic.Name, "--broker", b.Addr, "--schema-registry", address); code != 2 ||
			strings.Contains(errOut, "secret") {
			t.Errorf("%s: code %d, %s", address, code, errOut)
		}
	}
}

func TestConsumeDecodesNumbersAndWindows(t *testing.T) {
	b := brokertest.Start(t, nil)
	topic := b.NewTopic(t, 1, nil)
	const seven, key = "\x00\x00\x00\x00\x00\x00\x00\x07", "anna\x00\x00\x01\x9b\x79\x6d\xd6\x00"
	const window = `{"key":"anna","start":"2026-01-01T12:00:00Z"}`
	batch := brokertest.BatchOf(seven, "text", "text")
	batch.Records[0].Key = []byte(key)
	brokertest.Dial(t, b.Addr).MustProduce(topic, 0, batch)
	f := func(terminal bool, args string, wantCode int, want, wantErr string) string {
		t.Helper()
		var out, errOut bytes.Buffer
		a := &base.App{Args: append([]string{"consume", topic.Name, "--broker", b.Addr}, strings.Fields(args)...),
			Out: &out, Err: &errOut, OutTerminal: terminal, Context: t.Context()}
		if code := Run(a); code != wantCode || !strings.Contains(out.String(), want) || !strings.Contains(errOut.String(), wantErr) {
			t.Errorf("%s: code %d, %q, with %q", args, code, &out, &errOut)
		}
		return out.String()
	}
	f(false, "-K =", 0, key+"="+seven+"\n", "")
	f(true, "-K =", 0, window+"=7\n=text\n", "")
	f(false, "-K = --key-format time-window --value-format long", 0, window+"=7\n=text\n", "offset 1 is printed undecoded")
	f(false, "--value-format double --format json", 0, `"value_error":"it has 4 bytes`, "")
	f(false, "--value-format time-window", 2, "", "--value-format \"time-window\" is not one of auto, string, long")
	out := f(false, "--value-format auto --format json", 0, `"value_format":"long","value_decoded":7`, "")
	if code, _, errOut := run(t, out, "produce", topic.Name, "--broker", b.Addr, "--format", "json"); code != 0 {
		t.Errorf("produce does not take what consume prints: %s", errOut)
	}
}
