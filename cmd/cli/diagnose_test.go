package cli

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestDiagnose(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.String() != "/api/diagnosis?seconds=5" {
			http.NotFound(w, r)
			return
		}
		w.Write([]byte(`{"summary":"Limited.","findings":[{"cause":"quota","text":"By \u001b[2J.","advice":"Raise it.",` +
			`"commands":["millrace quota"]}],"produce_time":[{"name":"fsync","seconds":0.002,"share":0.5}]}`))
	}))
	defer server.Close()

	f := func(flags string, wantCode int, want string) {
		t.Helper()
		code, out, errOut := run(t, "", strings.Fields("diagnose --admin "+server.URL+" "+flags)...)
		if code != wantCode || !strings.Contains(out+errOut, want) {
			t.Errorf("%q: code %d, and no %q in\n%s%s", flags, code, want, out, errOut)
		}
	}
	f("", exitDone, "Limited.\n\n1. By \\x1b[2J.\n   Raise it.\n       millrace quota\n")
	f("", exitDone, "2.00 ms   50 %")
	f("--json", exitDone, `"quota"`)
	f("--seconds 6", exitFailed, "offers no diagnosis")
	f("--seconds 61", exitUsage, "1 to 60")
}

func TestDiagnoseWaitsForAGroupToCommit(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Write([]byte(`{"summary":"After ` + r.FormValue("seconds") + ` s.","watch_seconds":30}`))
	}))
	defer server.Close()

	for flags, want := range map[string]string{"": "After 30 s.\n", "--seconds 5": "After 5 s.\n"} {
		if _, out, _ := run(t, "", strings.Fields("diagnose --admin "+server.URL+" "+flags)...); out != want {
			t.Errorf("%q: got %q, want %q", flags, out, want)
		}
	}
}
