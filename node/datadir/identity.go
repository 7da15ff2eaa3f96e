package datadir

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"millrace/internal/sys"
)

// These files tie a broker's data directories together. The "first" directory is the one that holds the cluster state, whatever
// its position in log.dirs; the others are "further" directories. The first lists the further ones, and each of those records
// which broker it belongs to. As a result an unmounted disk is not mistaken for a new one, and no partition restarts empty
// because its directory was moved or left out of the settings.
const (
	furtherName  = "directories.json" // in the first
	identityName = "directory.json"   // in each further one
)

// furtherFile is the first directory's list of the further directories.
type furtherFile struct {
	Version int            `json:"version"`
	Further []furtherEntry `json:"further"`
}

type furtherEntry struct {
	ID   string `json:"id"`
	Path string `json:"path"` // last known path
}

// identityFile identifies a further directory. Normally only the id matters; the other fields serve FirstOf, error messages
// and the recovery of a lost furtherFile.
type identityFile struct {
	Version int    `json:"version"`
	ID      string `json:"id"`
	NodeID  int32  `json:"node_id"`
	First   string `json:"first_directory"`
}

// Role describes a data directory's relation to its broker's other directories.
type Role struct {
	// First is the path of the first directory, as recorded in a further one. It is empty if this is the first directory.
	First string
	// NodeID is the broker's id, as recorded in a further directory.
	NodeID int32
	// Further holds the paths of the further directories, as recorded in the first one.
	Further []string
}

// RoleOf reads the role of a data directory, whether or not a broker is running on it. It returns fs.ErrNotExist if no broker
// has ever used the directory.
func RoleOf(path string) (r Role, err error) {
	if id, err := readIdentity(path); err == nil || !errors.Is(err, fs.ErrNotExist) {
		return Role{First: id.First, NodeID: id.NodeID}, err
	}
	for _, name := range []string{LockName, StateName} {
		if _, err := sys.Stat(filepath.Join(path, name)); err != nil {
			return r, err
		}
	}
	list, err := readFurther(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return r, err
	}
	for _, e := range list.Further {
		r.Further = append(r.Further, e.Path)
	}
	return r, nil
}

// errMissing reports that a known directory is unexpectedly empty.
var errMissing = errors.New("it is empty, but held partitions: is its disk mounted?")

// lostDiskAdvice returns the remedy for a further directory that will never come back.
func lostDiskAdvice(first string) string {
	return fmt.Sprintf("Only if its disk is lost for good, take its entry out of %s: its partitions then start empty",
		filepath.Join(first, furtherName))
}

// identify matches the further directories against the first directory's list, adds new ones to the list, and refuses
// inconsistent setups. opened and both results are indexed like paths. opened marks the readable directories; the others are
// matched by path alone. known marks the directories that are in the list, and missing holds the reason why a directory must
// not be used.
func identify(nodeID int32, paths []string, opened []bool) (known []bool, missing []error, err error) {
	first := absolute(paths[0])
	if id, err := readIdentity(first); err == nil && id.ID != "" {
		return nil, nil, errStateElsewhere(first, id)
	}
	list, lost := readFurther(first)
	founded, _ := holdsState(first) // Without its state, a node may not know its id.
	before := slices.Clone(list.Further)
	known, missing = make([]bool, len(paths)), make([]error, len(paths))
	unnamed := map[string]bool{} // ids whose directories need their identity file written
	found := 0                   // directories recovered from their identity files after the list was lost
	for i := 1; i < len(paths); i++ {
		path := absolute(paths[i])
		at := slices.IndexFunc(list.Further, func(e furtherEntry) bool { return e.Path == path })
		if opened[i] {
			id, empty, further, err := whose(path)
			byID := slices.IndexFunc(list.Further, func(e furtherEntry) bool { return e.ID == id.ID })
			switch {
			case err != nil:
				missing[i] = err // as if it had not been opened
			case id.ID != "" && byID >= 0:
				at = byID
				noteFirst(path, id, first)
			case lost != nil && !empty && id.ID != "" && id.First == first && (id.NodeID == nodeID || !founded):
				at = len(list.Further)
				list.Further = append(list.Further, furtherEntry{ID: id.ID})
				found++
			case id.ID == "" && at >= 0 && further:
				unnamed[list.Further[at].ID] = true
			case !empty && id.ID != "" && id.First != first:
				return nil, nil, errStateElsewhere(path, id)
			case !empty && id.ID != "" && id.NodeID == nodeID:
				return nil, nil, fmt.Errorf("data directory %s has been one of this broker's, but %s does not list it: if it was "+
					"given up, leave it out of log.dirs; if %s is an older copy, move that file away, and the start writes it again",
					path, filepath.Join(first, furtherName), first)
			case !empty:
				return nil, nil, fmt.Errorf("data directory %s holds files, but is not known to belong with %s "+
					"(%s there does not list it): check their mounts, or name only one of the two in log.dirs and metadata.log.dir; "+
					"to add a disk, name a new subdirectory on it", path, first, furtherName)
			case at >= 0:
				missing[i] = fmt.Errorf("%w %s", errMissing, lostDiskAdvice(first))
			default:
				at = len(list.Further)
				list.Further = append(list.Further, furtherEntry{ID: rand.Text()})
				unnamed[list.Further[at].ID] = true
			}
		}
		if at < 0 {
			continue // never opened so far
		}
		known[i] = true
		list.Further[at].Path = path
	}
	if lost != nil && (found == 0 && !errors.Is(lost, fs.ErrNotExist) || found > 0 && found < len(paths)-1) {
		return nil, nil, fmt.Errorf("data directory %s has lost its list of the other data directories, and only %d in log.dirs "+
			"identify as belonging to it: list and mount all previous ones, and add new ones only after a start without them: %w",
			first, found, lost)
	}
	if err := checkListed(list.Further, paths, first); err != nil {
		return nil, nil, err
	}
	for _, e := range list.Further {
		if !unnamed[e.ID] {
			continue
		}
		if err := writeJSON(filepath.Join(e.Path, identityName), identityFile{1, e.ID, nodeID, first}); err != nil {
			return nil, nil, fmt.Errorf("data directory %s: %w", e.Path, err)
		}
	}
	if slices.Equal(before, list.Further) {
		return known, missing, nil
	}
	list.Version = 1
	return known, missing, writeJSON(filepath.Join(first, furtherName), list)
}

// noteFirst keeps a further directory's path to the first up to date. After a failure, commands need that path from the operator.
func noteFirst(path string, id identityFile, first string) {
	if id.First != first {
		id.First = first
		_ = writeJSON(filepath.Join(path, identityName), id)
	}
}

// checkListed returns an error if a known directory is missing from log.dirs, or two known directories have the same path.
func checkListed(further []furtherEntry, paths []string, first string) error {
	for i, e := range further {
		if e.Path == first {
			return fmt.Errorf("data directory %s now holds the cluster state, and the one with partitions that was there is not in "+
				"log.dirs: mount each volume where it was, or correct log.dirs and metadata.log.dir. %s", first, lostDiskAdvice(first))
		}
		if !slices.ContainsFunc(paths, func(p string) bool { return absolute(p) == e.Path }) {
			return fmt.Errorf("data directory %s belongs to this broker and is not in log.dirs, so its partitions would start empty: "+
				"put it back, even if it cannot be read. %s", e.Path, lostDiskAdvice(first))
		}
		if slices.ContainsFunc(further[:i], func(o furtherEntry) bool { return o.Path == e.Path }) {
			return fmt.Errorf("data directory %s is at the path of another of this broker's directories: "+
				"put each back where it was", e.Path)
		}
	}
	return nil
}

// whose inspects a directory. id is its identity file, or zero if that is missing or damaged. empty reports that it holds no
// broker data, and further that its contents look like those of a further directory.
func whose(path string) (id identityFile, empty, further bool, err error) {
	entries, err := sys.ReadDir(path)
	if err != nil {
		return id, false, false, fmt.Errorf("data directory: %w", err)
	}
	has := func(names ...string) bool {
		return slices.ContainsFunc(entries, func(e os.DirEntry) bool { return slices.Contains(names, e.Name()) })
	}
	empty = !slices.ContainsFunc(entries, func(e os.DirEntry) bool {
		return !slices.Contains([]string{identityName, LockName, ballastName, HoldName, "lost+found",
			MemberName + copySuffix, ProtectionName + copySuffix, configsName + copySuffix}, strings.TrimSuffix(e.Name(), ".new"))
	})
	id, err = readIdentity(path)
	if unread := (*fs.PathError)(nil); errors.As(err, &unread) && !errors.Is(err, fs.ErrNotExist) {
		return id, false, false, err
	} else if err != nil {
		id = identityFile{}
	}
	return id, empty, has(indexName) && !has(StateName, StateName+".copy"), nil
}

// readFurther returns the list in a first directory, which is empty after an error.
func readFurther(first string) (list furtherFile, err error) {
	if err := readJSON(filepath.Join(first, furtherName), &list); err != nil {
		return furtherFile{}, err
	}
	return list, nil
}

func readIdentity(path string) (id identityFile, err error) {
	err = readJSON(filepath.Join(path, identityName), &id)
	return id, err
}

// absolute returns path as an absolute path, or merely cleaned if the working directory is unknown.
func absolute(path string) string {
	if full, err := filepath.Abs(path); err == nil {
		return full
	}
	return filepath.Clean(path)
}

func readJSON(path string, into any) error {
	b, err := sys.ReadFile(path)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(b, into); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// writeJSON replaces the file durably.
func writeJSON(path string, content any) error {
	b, err := json.MarshalIndent(content, "", "  ")
	if err != nil {
		return err
	}
	return sys.ReplaceFile(path, append(b, '\n'))
}
