package base

import "runtime/debug"

// Revision returns the commit that the binary was built from, or "" if the build did not record it.
func Revision() string { return BuildSetting("vcs.revision") }

// Modified reports whether the binary was built with uncommitted changes.
func Modified() bool { return BuildSetting("vcs.modified") == "true" }

// BuildSetting returns a value that the Go toolchain recorded in the binary, or "".
func BuildSetting(key string) string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	for _, s := range info.Settings {
		if s.Key == key {
			return s.Value
		}
	}
	return ""
}
