package cli

import (
	"io"
	"net/http"
	"strings"
	"testing"
)

func TestPlainHTTPIsToldToUseHTTPS(t *testing.T) {
	s := newSecured(t)
	s.serve("--set", "millrace.admin.listen=https://"+s.host+":21644")
	resp, err := http.Get("http://" + s.host + ":21644/?" + strings.Repeat("x", 2000)) // longer than the first read, like a browser's
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if text, err := io.ReadAll(resp.Body); err != nil || resp.StatusCode != http.StatusBadRequest ||
		!strings.Contains(string(text), "use https://") {
		t.Errorf("%s: %q, %v", resp.Status, text, err)
	}
}
