package settings

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"millrace/internal/textfile"
	"millrace/meta/config"
)

const valueFileBytesMax = 1 << 20

// resolveFiles replaces each NAME.file of one source by NAME with the file's content, which keeps secrets out of
// arguments and the environment.
func resolveFiles(source config.Settings) error {
	var faults []error
	for _, key := range slices.Sorted(maps.Keys(source)) {
		name, ok := strings.CutSuffix(key, ".file")
		if !ok || config.BrokerDefinition(key) != nil || config.BrokerDefinition(name) == nil {
			continue
		}
		s := source[key]
		text, err := textfile.Read(s.Value, valueFileBytesMax)
		value := strings.TrimSpace(string(text))
		if _, both := source[name]; both {
			err = fmt.Errorf("%s is set too: remove one of them", name)
		} else if err == nil && value == "" {
			err = fmt.Errorf("%s is empty", s.Value)
		}
		if err != nil {
			faults = append(faults, fmt.Errorf("%s: %s: %w", s.Origin, key, err))
		}
		delete(source, key)
		read := config.Setting{Value: value, Origin: "file " + s.Value}
		if info, err := os.Stat(s.Value); err == nil && info.Mode().IsRegular() { // a pipe can be read only once
			read.File = s.Value
		}
		source[name] = read
	}
	return errors.Join(faults...)
}

// findBeside resolves the relative paths of stores and secrets against the properties file's directory if they are not found in
// the working directory. A directory that holds all these files can then be copied anywhere.
func findBeside(file string, source config.Settings) {
	for key, s := range source {
		if !strings.HasSuffix(key, ".location") && !strings.HasSuffix(key, ".file") || s.Value == "" || filepath.IsAbs(s.Value) {
			continue
		}
		_, here := os.Stat(s.Value)
		s.Value = filepath.Join(filepath.Dir(file), s.Value)
		if _, beside := os.Stat(s.Value); beside == nil && (errors.Is(here, fs.ErrNotExist) || errors.Is(here, fs.ErrPermission)) {
			source[key] = s
		}
	}
}

// ReadProperties reads a client's properties file by the same rules as a broker's.
func ReadProperties(path string, environ []string) (config.Settings, error) {
	text, err := textfile.Read(path, valueFileBytesMax)
	if err != nil {
		return nil, err
	}
	found, err := parseFile(path, string(text))
	findBeside(path, found)
	return found, errors.Join(err, resolveFiles(found), resolveProviders(found, environ))
}
