package main

import (
	"bytes"
	"os"
	"strings"
	"testing"
)

func TestGeneratedFileIsCurrent(t *testing.T) {
	want, err := generate()
	if err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile("../generated.go")
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got, want) {
		t.Error("kafka/layout/generated.go is out of date: run go generate ./kafka/layout")
	}
}

func TestDefinitionsMustMatchKmsg(t *testing.T) {
	text, err := readDefinitions()
	if err != nil {
		t.Fatal(err)
	}
	f := func(old, changed, want string) {
		t.Helper()
		_, err := emit(parseDefinitions(strings.ReplaceAll(text, old, changed)))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q changed to %q: %v, want %q", old, changed, err, want)
		}
	}
	f("\nMetadataRequest =>", "\nOtherRequest =>", "MetadataRequest has no definition")
	f("key 3, max version ", "key 3, max version 1", "MetadataRequest has max version")
	f("RequireStable:", "Other:", "fields of kmsg.OffsetFetchRequest differ")
	f("RequireStable: bool", "RequireStable: varint", "RequireStable has the unsupported definition")
	f("RequireStable: bool //", "RequireStable: bool // soon", "RequireStable has the unsupported definition")
}
