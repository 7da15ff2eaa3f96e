package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

const module = "github.com/twmb/franz-go"

// definition is a line "Name: type // note" with the lines that are indented below it.
type definition struct {
	name, typ, note string
	fields          []*definition
}

// readDefinitions returns the definitions of the franz-go version in go.mod.
func readDefinitions() (string, error) {
	list := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", module)
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		return "", fmt.Errorf("locate %s: %w", module, err)
	}
	dir := filepath.Join(strings.TrimSpace(string(out)), "generate", "definitions")
	files, err := os.ReadDir(dir)
	if err != nil {
		return "", fmt.Errorf("%w; run `go mod download %s`", err, module)
	}
	var text strings.Builder
	for _, file := range files {
		b, err := os.ReadFile(filepath.Join(dir, file.Name()))
		if err != nil {
			return "", err
		}
		text.Write(append(b, '\n'))
	}
	return text.String(), nil
}

// parseDefinitions returns the top-level definitions by name.
func parseDefinitions(text string) map[string]*definition {
	top := map[string]*definition{}
	var parents []*definition
	for line := range strings.Lines(text) {
		code, note, _ := strings.Cut(strings.TrimSpace(line), "//")
		if code == "" {
			continue
		}
		end := strings.IndexAny(code+" ", ": (")
		d := &definition{name: code[:end], typ: strings.Trim(code[end:], ": "), note: strings.TrimSpace(note)}
		depth := min(strings.Index(line, code)/2, len(parents))
		if depth == 0 {
			top[d.name] = d
		} else {
			parents[depth-1].fields = append(parents[depth-1].fields, d)
		}
		parents = append(parents[:depth], d)
	}
	return top
}
