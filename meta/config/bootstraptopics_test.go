package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestParseBootstrapTopics(t *testing.T) {
	f := func(text, want string) {
		t.Helper()
		topics, err := ParseBootstrapTopics(text)
		if got := fmt.Sprint(topics, err); !strings.Contains(got, want) {
			t.Errorf("%q gives %s, want %s", text, got, want)
		}
	}
	f("", "[] <nil>")
	f("a:3:1,b:1:2:compact", "[{a 3 1 } {b 1 2 compact}] <nil>")
	f("\"a:3:1,\r\n b:1:1:Delete,\"\r\n", "[{a 3 1 } {b 1 1 delete}] <nil>")
	f("a b:2 c::3 a", "[{a 0 0 } {b 2 0 } {c 0 3 }] <nil>")
	f("a:1:1:compact,delete,b:1:1:compact,deleted:1:1", "[{a 1 1 compact,delete} {b 1 1 compact} {deleted 1 1 }] <nil>")
	f("a:0:1", `"a:0:1" is not NAME:PARTITIONS:REPLICAS`)
	f("a:1:99999", "is not NAME")
	f("a/b:1:1", "is not NAME")
	f("a:1:1:compcat", "is not NAME")
	f("a:1:1,a:2:1", "topic a is listed twice")
}
