package diskio

// CreateOrRemove is FS.Create for a file that means nothing while it is empty. A Create that fails may have made the file, so an
// empty one is then removed. Otherwise a caller that takes a new name for each attempt would fill the directory.
func CreateOrRemove(fsys FS, path string) (File, error) {
	file, err := fsys.Create(path)
	if err == nil {
		return file, nil
	}

	if size, unknown := fsys.Size(path); unknown == nil && size == 0 {
		_ = fsys.Remove(path) // The caller reports the first error.
	}
	return nil, err
}
