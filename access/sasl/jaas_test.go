package sasl

import (
	"fmt"
	"testing"
)

func TestUsersOfAJAASFile(t *testing.T) {
	f := func(text, want string) {
		t.Helper()
		sections, err := JAASSections(text)
		if got := fmt.Sprint(JAASUsers(sections["KafkaServer"]), err != nil); got != want {
			t.Errorf("%q: %s, want %s", text, got, want)
		}
	}
	f("", "map[] false")
	f(`KafkaServer { M required username="a" password="b" user_a="b" user_x-y@z.org = 'c d' user_bare=word; };`,
		"map[a:b bare:word x-y@z.org:c d] false")
	f("Client { M required user_zk=\"1\"; };\r\n\r\nKafkaServer{\r\n\tM required\r\n\tuser_a=\"2\";\r\n}\r\n", "map[a:2] false")
	f("/* it's\n old */ KafkaServer { M required // user_gone=\"1\"\n /* user_also=\"2\" */ user_a=\"3\"; };", "map[a:3] false")
	f(`KafkaServer { M required user_a="// } /* \" \\ user_b='x'"; };`, `map[a:// } /* " \ user_b='x'] false`)
	f(`KafkaServer { M required user_a="1; };`, "map[] true")
	f(`user_a="1"`, "map[] true")
}
