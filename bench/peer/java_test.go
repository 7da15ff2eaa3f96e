package peer

import (
	"os"
	"path/filepath"
	"testing"
)

// javaHome installs a Java that only tells its version.
func javaHome(t *testing.T, release string) string {
	t.Helper()
	home := t.TempDir()
	if err := os.Mkdir(filepath.Join(home, "bin"), 0o755); err != nil {
		t.Fatal(err)
	}
	program(t, filepath.Join(home, "bin"), "java", `echo 'openjdk version "`+release+`" 2025-01-01' >&2`)
	if err := os.WriteFile(filepath.Join(home, "release"), []byte("A=\"b\"\nJAVA_VERSION=\""+release+"\"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	return home
}

func TestNewestLTSJavaIsChosen(t *testing.T) {
	homes := map[string]string{"none": t.TempDir()}
	for _, release := range []string{"11.0.2", "17.0.15", "21.0.1", "25", "26.0.1", "29.0.1"} {
		homes[release] = javaHome(t, release)
	}
	if err := os.Remove(filepath.Join(homes["29.0.1"], "bin", "java")); err != nil {
		t.Fatal(err)
	}

	f := func(want, chosen, onPath string, installed ...string) {
		t.Helper()
		t.Setenv("JAVA_HOME", homes[chosen])
		t.Setenv("PATH", filepath.Join(homes[onPath], "bin"))
		for i, release := range installed {
			installed[i] = homes[release]
		}
		if got, err := newestJava(t.Context(), installed); got.release != want || (err != nil) != (want == "") {
			t.Errorf("Java %q and %v, want %q", got.release, err, want)
		}
	}
	f("25", "", "17.0.15", "21.0.1", "25", "17.0.15", "26.0.1", "29.0.1", "none")
	f("25", "", "25", "21.0.1")
	f("21.0.1", "", "26.0.1", "21.0.1")
	f("21.0.1", "", "11.0.2", "21.0.1")
	f("21.0.1", "", "none", "21.0.1")
	f("26.0.1", "", "26.0.1", "11.0.2")
	f("17.0.15", "17.0.15", "25", "25")
	f("", "", "none", "11.0.2")
}
