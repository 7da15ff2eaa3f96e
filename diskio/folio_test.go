package diskio

import "testing"

func TestLargeFoliosByFileSystemAndKernel(t *testing.T) {
	f := func(fileSystem, options, release string, want bool) {
		t.Helper()
		if got := hasLargeFolios(Mount{FileSystem: fileSystem, Options: options}, release); got != want {
			t.Errorf("%s (%s) on %q: %v", fileSystem, options, release, got)
		}
	}
	f("ext4", "rw", "6.8.0-45-generic", false)
	f("ext4", "rw", "6.16.0", true)
	f("ext4", "rw", "7.0-rc1", true)
	f("ext4", "rw,data=journal", "6.18.2", false)
	f("xfs", "rw", "5.15.0", false)
	f("xfs", "rw", "6.6.1", true)
	f("xfs", "rw", "", false)
	f("tmpfs", "rw", "6.18.2", false)
}
