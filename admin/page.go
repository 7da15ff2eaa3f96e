package admin

import (
	"embed"
	"net/http"
	"path"
)

//go:embed page.html page.css page.svg *.js
var pageSource embed.FS

// pageFile is one file of the page.
type pageFile struct {
	kind string
	body []byte
}

// pageFiles returns the page's files by the pattern of their path.
func pageFiles() map[string]pageFile {
	kinds := map[string]string{
		".html": "text/html; charset=utf-8", ".css": "text/css; charset=utf-8",
		".js": "text/javascript; charset=utf-8", ".svg": "image/svg+xml",
	}
	files := map[string]pageFile{}
	entries, _ := pageSource.ReadDir(".") // Embedded files can always be read.
	for _, e := range entries {
		pattern := "/" + e.Name()
		if pattern == "/page.html" {
			pattern = "/{$}"
		}
		body, _ := pageSource.ReadFile(e.Name())
		files[pattern] = pageFile{kinds[path.Ext(e.Name())], body}
	}
	return files
}

func (f pageFile) serve(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", f.kind)
	_, _ = w.Write(f.body) // Fails only if the client has gone.
}
