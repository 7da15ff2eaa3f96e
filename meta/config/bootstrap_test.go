package config

import (
	"fmt"
	"testing"

	"millrace/access/scram"
)

func TestBootstrapAdminPassword(t *testing.T) {
	listed := scram.New(scram.SHA256, "listed")
	f := func(users, want string) {
		t.Helper()
		b, err := ParseBroker(Settings{bootstrapAdmin: {Value: "given"}, bootstrapUsers: {Value: users}})
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		for name, c := range b.BootstrapUsers() {
			salt := []byte(c.Salt)
			given := c == scram.FromSalted(c.Mechanism, c.Mechanism.Salted("given", salt, c.Iterations), salt, c.Iterations)
			got += fmt.Sprintf("%s %s %t;", name, c.Mechanism, given)
		}
		if got != want || !b.AdminLogin {
			t.Errorf("got %q, want %q; the admin endpoint needs a login: %t", got, want, b.AdminLogin)
		}
	}
	const admin = "admin SCRAM-SHA-256 true;admin SCRAM-SHA-512 true;"
	f("", admin)
	f(scram.FormatUser("admin", listed)+","+scram.FormatUser("anna", listed), "anna SCRAM-SHA-256 false;"+admin)
}
