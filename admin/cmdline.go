package admin

import (
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
)

// settingValue matches NAME=VALUE if the name contains a dot, as the name of every secret setting does.
var settingValue = regexp.MustCompile(`(?s)(\.[^=]*=).*`)

// serveCmdline is pprof.Cmdline without secrets. It hides the values of all settings, since a misspelled or overridden one may
// be a secret too. It also hides the admin token wherever it appears, since an embedding program may take it as an argument.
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
