package admin

import (
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
)

// settingValue matches NAME=VALUE where the name has a dot, as that of every secret setting has.
var settingValue = regexp.MustCompile(`(?s)(\.[^=]*=).*`)

// serveCmdline is pprof.Cmdline without secrets. It hides the values of all such settings, since a misspelled or
// overridden one may be a secret too, and the token wherever an embedding program takes it.
func (o *Options) serveCmdline(w http.ResponseWriter, _ *http.Request) {
	args := make([]string, len(os.Args))
	for i, arg := range os.Args {
		if o.Token != "" {
			arg = strings.ReplaceAll(arg, o.Token, "(hidden)")
		}
		args[i] = settingValue.ReplaceAllString(arg, "${1}(hidden)")
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	fmt.Fprint(w, strings.Join(args, "\x00"))
}
