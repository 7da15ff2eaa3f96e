package cli

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"millrace/internal/textfile"
)

const resourceFileBytesMax = 64 << 20

// ownerOf returns the default owner of the files, or "" if they come through a pipe.
func ownerOf(paths []string) string {
	var absolute []string
	for _, path := range paths {
		full, err := filepath.Abs(path)
		if err != nil || path == "-" || full == "/dev/stdin" || strings.HasPrefix(full, "/dev/fd/") || strings.HasPrefix(full, "/proc/") {
			return ""
		}
		if info, err := os.Stat(path); err == nil && !info.IsDir() && !info.Mode().IsRegular() {
			return ""
		}
		absolute = append(absolute, full)
	}
	slices.Sort(absolute)
	return strings.Join(slices.Compact(absolute), ",")
}

// readFiles reads the resources and their passwords. It needs no broker.
func (r *applier) readFiles() error {
	seen := map[string]bool{}
	for _, path := range r.paths {
		var err error
		switch path {
		case "":
			err = usagef("--filename is empty: give it a value (a variable that is not set?)")
		case "-":
			err = r.readInput()
		default:
			err = r.readPath(path, true, seen)
		}
		if err != nil {
			return err
		}
	}
	r.warn(r.files.Warnings)
	if len(r.files.Faults) > 0 {
		return r.refuse(r.files.Faults)
	}
	if len(r.files.Resources) == 0 { // A wrong path or an empty mount must not prune everything.
		return fmt.Errorf("%s: found no KafkaTopic or KafkaUser, and skipped %s; a directory is searched for *.yaml, *.yml and *.json",
			strings.Join(r.paths, ", "), count(int64(r.files.Skipped), "other document"))
	}
	return r.readPasswords()
}

func (r *applier) readInput() error {
	text, err := io.ReadAll(io.LimitReader(textfile.NewReader(r.In), resourceFileBytesMax+1))
	if len(text) > resourceFileBytesMax {
		return fmt.Errorf("standard input is larger than %d bytes", resourceFileBytesMax)
	}
	r.files.Add("stdin", text)
	return err
}

// readPath follows links, and skips hidden names and what it has seen. That suits a mounted ConfigMap, whose files are links into
// a hidden directory. A link that leads nowhere is an error, since it may have led to resources that --prune would now delete.
func (r *applier) readPath(path string, named bool, seen map[string]bool) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if target, err := filepath.EvalSymlinks(path); err == nil {
		if target, err = filepath.Abs(target); err == nil && seen[target] {
			return nil
		}
		seen[target] = named || info.IsDir() || isResourceFile(path)
	}
	switch {
	case info.IsDir():
		entries, err := os.ReadDir(path)
		for _, entry := range entries {
			if err == nil && !strings.HasPrefix(entry.Name(), ".") {
				err = r.readPath(filepath.Join(path, entry.Name()), false, seen)
			}
		}
		return err
	case !named && !isResourceFile(path):
		return nil
	case !named && !info.Mode().IsRegular():
		return errors.New(path + " is not a regular file")
	}
	text, err := textfile.Read(path, resourceFileBytesMax)
	if err == nil {
		r.files.Add(path, text)
	}
	return err
}

func isResourceFile(path string) bool {
	return slices.Contains([]string{".yaml", ".yml", ".json"}, strings.ToLower(filepath.Ext(path)))
}
