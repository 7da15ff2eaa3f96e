package cli

import (
	"strings"
	"testing"

	bt "millrace/test/brokertest"
)

func TestUntieredWarningNamesTheFirstTopics(t *testing.T) {
	f := func(topics, want string) {
		t.Helper()
		bt.Want(t, topics, untieredWarning(strings.Fields(topics), "--json"), want)
	}
	const text = " without remote.storage.enable would come back empty from a restore: "
	f("a", "1 topic"+text+"a")
	f("j i h g f e d c b a", "10 topics"+text+"a, b, c, d, e, f, g, h, i, j")
	f("l k j i h g f e d c b a", "12 topics"+text+"a, b, c, d, e, f, g, h, i, j and 2 more, which --json lists")
}
