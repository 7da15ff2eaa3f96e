package strimzi

import "testing"

func TestOnlyUnknownConfigsOfOldFormatsAreDropped(t *testing.T) {
	f := func(name, refusal string, dropped bool) {
		t.Helper()
		item := Item{Type: Config, Name: name}
		var d Declared
		d.Items = Items{item: "1"}
		warnings := d.DropObsolete(refusal + name)
		if (len(warnings) == 1) != dropped || d.Items.Has(item) == dropped {
			t.Errorf("%s%s: warnings %v, items %v", refusal, name, warnings, d.Items)
		}
	}
	f("message.format.version", "Unknown topic config name: ", true)
	f("message.downconversion.enable", "Unknown topic config name: ", true)
	f("message.format.version", "Invalid value for ", false)
	f("message.timestamp.difference.max.ms", "Unknown topic config name: ", false)
}
