package cli

import (
	"strings"
	"testing"
)

func TestRefusedPasswordIsNotPrinted(t *testing.T) {
	code, _, errOut := run(t, "", "serve", "--print-config", "--set", "ssl.keystore.key=sesame")
	if code != exitUsage || !strings.Contains(errOut, "for ssl.keystore.key") || strings.Contains(errOut, "sesame") {
		t.Errorf("code %d: %s", code, errOut)
	}
}
