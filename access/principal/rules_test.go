package principal

import (
	"crypto/x509/pkix"
	"encoding/asn1"
	"testing"
)

func encodedSubject(commonName string) []byte {
	der, _ := asn1.Marshal(pkix.RDNSequence{{{Type: []int{2, 5, 4, 3}, Value: commonName}}, {{Type: []int{2, 5, 4, 11}, Value: "apps"}},
		{{Type: []int{2, 5, 4, 10}, Value: "example"}}})
	return der
}

func TestS28SubjectHasItsLastPartFirst(t *testing.T) {
	for name, want := range map[string]string{"alice": "alice", " x,CN=admin": `\ x\,CN\=admin`} {
		if got, err := Subject(encodedSubject(name)); got != "O=example,OU=apps,CN="+want {
			t.Errorf("%q, %v", got, err)
		}
	}
}

func TestMappingRules(t *testing.T) {
	f := func(text, want string) {
		t.Helper()
		got := "error"
		if rules, err := ParseRules(text); err == nil {
			got = rules.Map("CN=Anna,OU=a/b")
		}
		if got != want {
			t.Errorf("%s gives %q, want %q", text, got, want)
		}
	}
	f("DEFAULT", "CN=Anna,OU=a/b")
	f(`RULE:^CN=(.*?),OU=a\/b$/$1_x/L`, "anna_x")
	f(`RULE:x/y/, RULE:CN=(?<n>\w+),.*/${n}\$/U ,DEFAULT`, "ANNA$")
	f(`RULE:CN=(Anna)/$1/`, "")
	f(`RULE:(.*)/$2/`, "error")
	f(`RULE:CN)|(x/y/`, "error")
	f(`RULE:.*/x`, "error")
}

func FuzzRules(f *testing.F) {
	f.Add(`RULE:.*CN=(?<n>.*)/$1${n}\//L,DEFAULT`, encodedSubject("a"))
	f.Fuzz(func(_ *testing.T, text string, der []byte) {
		rules, _ := ParseRules(text)
		subject, _ := Subject(der)
		rules.Map(subject)
	})
}
