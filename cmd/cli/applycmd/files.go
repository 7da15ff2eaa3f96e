package applycmd

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/strimzi"
	"millrace/internal/textfile"
)

const resourceFileBytesMax = 64 << 20

// absolutePaths returns the paths in a form that is the same for each run, or none if one is a pipe.
func absolutePaths(paths []string) (absolute []string) {
	for _, path := range paths {
		full, err := filepath.Abs(path)
		if err != nil || path == "-" || full == "/dev/stdin" || strings.HasPrefix(full, "/dev/fd/") || strings.HasPrefix(full, "/proc/") {
			return nil
		}
		if info, err := os.Stat(path); err == nil && !info.IsDir() && !info.Mode().IsRegular() {
			return nil
		}
		absolute = append(absolute, full)
	}
	slices.Sort(absolute)
	return slices.Compact(absolute)
}

// readFiles reads the resources and their passwords. It needs no broker.
func (r *applier) readFiles() error {
	r.files.Dir, _ = os.Getwd() // Without one, no relative path can be read.
	for _, path := range r.paths {
		var err error
		switch path {
		case "":
			err = base.Usagef("--filename is empty: give it a value (a variable that is not set?)")
		case "-":
			err = r.readInput()
		default:
			err = r.readPath(&r.files, path, true)
			r.readEnclosing(path)
		}
		if err != nil {
			return err
		}
	}
	r.files.CheckKustomizations()
	r.warn(r.files.Warnings)
	if len(r.files.Faults) > 0 {
		return r.refuse(r.files.Faults)
	}
	if len(r.files.Resources) == 0 { // A wrong path or an empty mount must not prune everything.
		return fmt.Errorf("%s: found no KafkaTopic or KafkaUser, and skipped %s; a directory is searched for *.yaml, *.yml and *.json",
			strings.Join(r.paths, ", "), base.Count(int64(r.files.Skipped), "other document"))
	}
	return r.readPasswords()
}

// readEnclosing reads the kustomizations in the directories above a path, which may name its files as patches.
func (r *applier) readEnclosing(path string) {
	for dir, _ := filepath.Abs(path); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		for _, name := range strimzi.KustomizationNames() {
			name = filepath.Join(filepath.Dir(dir), name)
			if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() || r.seen[name] {
				continue
			}
			if text, err := textfile.Read(name, resourceFileBytesMax); err == nil {
				r.files.AddEnclosing(name, text)
			}
		}
	}
}

// readLeftOut reads the rest of the files if this run names only a part of those that the owner has applied before. What they
// declare has not been removed.
func (r *applier) readLeftOut() {
	var paths []string
	for _, c := range r.cluster.Claims {
		if c.Owner == r.owner && c.Encloses(r.absolute) {
			paths = append(paths, c.Paths...)
		}
		if c.Owner == r.owner && !r.files.Declares(c.ID) {
			paths = append(paths, slices.DeleteFunc(c.FilesAbove(r.absolute), func(name string) bool {
				info, err := os.Stat(name)
				return err != nil || !info.Mode().IsRegular()
			})...)
		}
	}
	slices.Sort(paths)
	rest := strimzi.Files{StrimziCluster: r.files.Label()}
	for _, path := range slices.Compact(paths) {
		info, err := os.Stat(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err == nil {
			err = r.readPath(&rest, path, info.Mode().IsRegular())
		}
		if err != nil {
			rest.Doubt(strimzi.Place{File: path}, "these files of the same owner cannot be read: "+err.Error())
		}
	}
	r.files.Spare(&rest)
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
func (r *applier) readPath(files *strimzi.Files, path string, named bool) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if target, err := filepath.EvalSymlinks(path); err == nil {
		if target, err = filepath.Abs(target); err == nil && r.seen[target] {
			return nil
		}
		r.seen[target] = named || info.IsDir() || isResourceFile(path)
	}
	switch {
	case info.IsDir():
		entries, err := os.ReadDir(path)
		// A ConfigMap without keys has only such names. A directory that git keeps on purpose has a hidden file.
		if !slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return !strings.HasPrefix(e.Name(), "..") }) {
			files.Doubt(strimzi.Place{File: path}, "this directory is empty, as a missing mount or submodule is: fill it, or remove it")
		}
		for _, entry := range entries {
			if err == nil && !strings.HasPrefix(entry.Name(), ".") {
				err = r.readPath(files, filepath.Join(path, entry.Name()), false)
			}
		}
		return err
	case !named && !isResourceFile(path):
		if name, ok := strings.CutSuffix(strings.ToLower(path), ".txt"); ok && isResourceFile(name) {
			files.Doubt(strimzi.Place{File: path}, "this is not read, because of the .txt that an editor may have added: rename or remove it")
		}
		return nil
	case !named && !info.Mode().IsRegular():
		return errors.New(path + " is not a regular file")
	}
	text, err := textfile.Read(path, resourceFileBytesMax)
	if err == nil {
		files.Add(path, text)
	}
	return err
}

func isResourceFile(path string) bool {
	return slices.Contains([]string{".yaml", ".yml", ".json"}, strings.ToLower(filepath.Ext(path))) ||
		slices.Contains(strimzi.KustomizationNames(), filepath.Base(path))
}
