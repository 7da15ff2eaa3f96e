package settings

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"millrace/meta/config"
)

func TestSecretFromFile(t *testing.T) {
	const token = "canary-0123456789"
	properties := write(t, "millrace.admin.token.file=token\nssl.key.password=canary")
	file := filepath.Join(filepath.Dir(properties), "token")
	if err := os.WriteFile(file, []byte("\ufeff"+token+"\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	f := func(flags Flags, wantErr string, environ ...string) {
		t.Helper()
		b, err := Load(flags, environ)
		if !strings.Contains(fmt.Sprint(err), wantErr) || err == nil && b.AdminToken != token {
			t.Fatalf("got %v, want %s", err, wantErr)
		} else if err != nil {
			return
		}
		values := []any{b, *b, config.NewResolver(b, nil, nil).TLS(b.Listeners[0])}
		asJSON, _ := json.Marshal(values)
		if shown := fmt.Sprintf("%v %+[1]v %#[1]v %s", values, asJSON); strings.Contains(shown, "canary") {
			t.Errorf("a secret shows in %s", shown)
		}
	}
	f(Flags{ConfigFile: properties}, "<nil>")
	f(Flags{ConfigFile: write(t, "millrace.admin.token=overridden")}, "<nil>", "MILLRACE_ADMIN_TOKEN_FILE="+file)
	f(Flags{Set: []string{"millrace.admin.token.file=" + file, "millrace.admin.token=x"}}, "is set too")
	f(Flags{Set: []string{"millrace.admin.token.file=" + write(t, "\n")}}, "is empty")
	f(Flags{Set: []string{"millrace.admin.token.file=" + file + "x"}}, "no such file")
}
