package admin

import (
	_ "embed"
	"net/http"
)

//go:embed page.html
var pageHTML []byte

//go:embed page.css
var pageCSS []byte

//go:embed page.js
var pageJS []byte

//go:embed cluster.js
var clusterJS []byte

//go:embed session.js
var sessionJS []byte

//go:embed mqtt.js
var mqttJS []byte

//go:embed transactions.js
var transactionsJS []byte

//go:embed mirror.js
var mirrorJS []byte

//go:embed records.js
var recordsJS []byte

//go:embed reset.js
var resetJS []byte

//go:embed tier.js
var tierJS []byte

//go:embed page.svg
var pageIcon []byte

// pageFile is one file of the page.
type pageFile struct {
	kind string
	body []byte
}

// pageFiles returns the page's files by the pattern of their path.
func pageFiles() map[string]pageFile {
	return map[string]pageFile{
		"/{$}":             {"text/html; charset=utf-8", pageHTML},
		"/page.css":        {"text/css; charset=utf-8", pageCSS},
		"/page.js":         {"text/javascript; charset=utf-8", pageJS},
		"/cluster.js":      {"text/javascript; charset=utf-8", clusterJS},
		"/session.js":      {"text/javascript; charset=utf-8", sessionJS},
		"/mqtt.js":         {"text/javascript; charset=utf-8", mqttJS},
		"/transactions.js": {"text/javascript; charset=utf-8", transactionsJS},
		"/mirror.js":       {"text/javascript; charset=utf-8", mirrorJS},
		"/records.js":      {"text/javascript; charset=utf-8", recordsJS},
		"/reset.js":        {"text/javascript; charset=utf-8", resetJS},
		"/tier.js":         {"text/javascript; charset=utf-8", tierJS},
		"/page.svg":        {"image/svg+xml", pageIcon},
	}
}

func (f pageFile) serve(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", f.kind)
	_, _ = w.Write(f.body) // Fails only if the client has gone.
}
