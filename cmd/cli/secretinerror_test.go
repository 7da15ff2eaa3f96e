package cli

import (
	"strings"
	"testing"
)

func TestRefusedPasswordIsNotPrinted(t *testing.T) {
	code, _, errOut := run(t, "", "serve", "--print-config", "--set", "ssl.key.password=sesame")
	if code != exitUsage || !strings.Contains(errOut, "ssl.key.password is not supported") || strings.Contains(errOut, "sesame") {
		t.Errorf("code %d: %s", code, errOut)
	}
}
