package datadir

import (
	"errors"
	"path/filepath"
	"slices"

	"millrace/diskio"
	"millrace/internal/sys"
	"millrace/meta/config"
)

// WithMetadataDir puts metadata.log.dir into effect if the node has its cluster state there, or is new and can put it there.
// Otherwise the result's MetadataIgnored says why not. The setting often comes with a file that was written for Apache Kafka, so an
// unsuitable value is no error. Nothing is written.
func WithMetadataDir(settings *config.Broker) *config.Broker {
	with := settings.WithMetadataDir()
	if with == settings {
		return settings
	}

	reason := whyIgnored(with)
	if reason == "" {
		return with
	}
	without := *settings
	without.MetadataIgnored = reason
	return &without
}

// YieldMetadataDir returns the settings for another start if this one has failed because a second new broker took metadata.log.dir
// at the same moment, and otherwise nil.
func YieldMetadataDir(with *config.Broker, failure error) *config.Broker {
	if !with.MetadataOnly || !errors.Is(failure, diskio.ErrLocked) {
		return nil
	}
	reason := whyIgnored(with)
	if reason == "" {
		return nil
	}

	without := *with
	without.DataDirs = with.DataDirs[1:]
	without.DataDir = without.DataDirs[0]
	without.MetadataDir = ""
	without.MetadataOnly = false
	without.MetadataIgnored = reason
	return &without
}

// whyIgnored returns why the first of the data directories, which is metadata.log.dir, must not have the cluster state, or "".
func whyIgnored(with *config.Broker) string {
	dir, others := absolute(with.DataDir), with.DataDirs[1:]
	for _, path := range others {
		if holds, _ := holdsState(path); holds {
			return "it applies only to new nodes, and this one has its state in " + path
		}
	}
	if isFirstOf(dir, others) {
		return ""
	}

	for _, path := range others {
		if _, empty, _, err := whose(path); err == nil && !empty {
			return "it applies only to new nodes, and " + path + " is not empty"
		}
	}
	if holds, _ := holdsState(dir); holds {
		if !with.MetadataOnly || isUnclaimed(dir, with.MetadataSetting) {
			return ""
		}
		return dir + " holds the state of a broker with other data directories"
	}
	return whyUnsuitable(dir, others, with.MetadataSetting)
}

// isFirstOf reports whether dir was set up as the first directory of one of others. Either side may have been lost or moved since.
func isFirstOf(dir string, others []string) bool {
	list, _ := readFurther(dir)
	return slices.ContainsFunc(others, func(path string) bool {
		id, _ := readIdentity(path)
		listed := slices.ContainsFunc(list.Further, func(e furtherEntry) bool { return e.ID == id.ID || e.Path == absolute(path) })
		return listed || id.First == dir
	})
}

// isUnclaimed reports whether the cluster state in dir may go on with new, empty data directories.
func isUnclaimed(dir string, setting config.Setting) bool {
	if list, err := readFurther(dir); err == nil {
		return len(list.Further) == 0 // The operator has given up the lost ones.
	}
	if _, err := sys.Lstat(filepath.Join(dir, indexName)); err != nil {
		return true // A restore has written the state, and no broker has run on it.
	}
	return setting.SupersededBy == "" && !inUse(dir) // It has been a broker's only directory.
}

// whyUnsuitable returns why a new node with the data directories others must not put its cluster state in dir, or "".
func whyUnsuitable(dir string, others []string, setting config.Setting) string {
	if setting.SupersededBy != "" {
		return setting.SupersededBy + " takes its place; to use both, give it with --set"
	}
	if name := kafkaFile(dir); name != "" {
		return dir + " belongs to Apache Kafka (it holds " + name + ")"
	}
	if id, _ := readIdentity(dir); id.ID != "" || inUse(dir) {
		return dir + " belongs to another broker"
	}

	state := locate(dir)
	if state.unwritable != nil {
		return dir + " cannot be written: " + state.unwritable.Error()
	}
	for _, path := range others {
		data := locate(path)
		if within(state.path, data.path) || within(data.path, state.path) {
			return "one of " + dir + " and " + path + " lies inside the other"
		}
		if setting.Lenient && data.outlasts(state) {
			return dir + " is in a temporary place, unlike " + path + "; to use it anyway, give it with --set"
		}
	}
	return ""
}
