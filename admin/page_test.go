package admin

import (
	"crypto/sha256"
	"encoding/base64"
	"strings"
	"testing"
)

func TestPolicyAllowsTheInlineScript(t *testing.T) {
	_, script, _ := strings.Cut(string(pageFiles()["/{$}"].body), "<script>")
	script, _, _ = strings.Cut(script, "</script>")
	sum := sha256.Sum256([]byte(script))
	if want := "'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) + "'"; inlineScriptHash != want {
		t.Errorf("inlineScriptHash is %s, want %s", inlineScriptHash, want)
	}
}
