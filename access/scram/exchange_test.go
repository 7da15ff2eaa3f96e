package scram

import (
	"crypto/subtle"
	"strings"
	"testing"
)

func TestS12ForeignNonceIsRefusedDespiteARightProof(t *testing.T) {
	c := New(SHA256, "pw")
	for signed, want := range map[string]bool{"c=biws,r=CS": true, "c=biws,r=CCS": true, "c=biws,r=CX": false, "c=biws,r=XCS": false,
		"c=biws,r=C": false, "c=eSws,r=CS": false} {
		x, _ := Begin([]byte("n,,n=u,r=C"))
		transcript := "n=u,r=C," + string(x.Challenge(c, "S")) + "," + signed
		proof := SHA256.mac(SHA256.Salted("pw", []byte(c.Salt), c.Iterations), "Client Key")
		subtle.XORBytes(proof, proof, SHA256.mac([]byte(c.StoredKey), transcript))
		if _, ok := x.Finish([]byte(signed + ",p=" + encode(proof))); ok != want {
			t.Errorf("%s: accepted %v", signed, ok)
		}
	}
}

func FuzzExchange(f *testing.F) {
	c := New(SHA256, "pw")
	f.Add("n,a=u=2C,n=u=2C,r=C,x=y", "c=biws,r=CS,p="+encode(c.StoredKey))
	f.Add("n,,n=u,r=C", "c=biws,r=CS,p="+encode(c.StoredKey))
	f.Add(FormatUser("a:b, c", c), "a:b, c")
	f.Fuzz(func(t *testing.T, first, last string) {
		if x, err := Begin([]byte(first)); err == nil {
			for _, credential := range []Credential{c, c.Decoy("secret", x.User)} {
				x.Challenge(credential, "S")
				if _, ok := x.Finish([]byte(last)); ok {
					t.Fatal("logged in without the password")
				}
			}
		}
		ParseUser(first)
		text := FormatUser(last, c)
		if name, again, err := ParseUser(text); CheckName(last) == nil &&
			(err != nil || name != last || again != c || strings.Contains(text, ",")) {
			t.Fatalf("%q comes back as %q, %v", last, name, err)
		}
	})
}
