package chart

import (
	"bytes"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	bt "millrace/test/brokertest"
)

// A link that leaves the chart breaks when the chart is copied, and Flux drops it.
func TestChartHoldsCopiesAndNoLinks(t *testing.T) {
	must(t, filepath.WalkDir(chartDir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type() == fs.ModeSymlink {
			t.Errorf("%s is a link", path)
		}
		return err
	}))
	for _, name := range []string{"alerts.yml", "grafana.json", "jmx-rules.yml"} {
		original, err := os.ReadFile("../../docs/" + name)
		must(t, err)
		if copied, _ := os.ReadFile(chartDir + "/files/" + name); !bytes.Equal(copied, original) {
			t.Errorf("the chart's copy of docs/%s differs: run `make docs`", name)
		}
	}
}

// The program is only asked for its manual and completions here, so `true` stands in for it.
func TestChartIsInstalledAndRemoved(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), "sh", "-exc", `
		../../packaging/stage.sh /bin/true "$1/archive"
		share=$DESTDIR$PREFIX/share/millrace
		mkdir -p "$share/chart/templates"
		touch "$share/data" "$share/chart/templates/earlier.yaml"
		"$1/archive/install.sh"
		diff -r "$2" "$share/chart"
		"$1/archive/install.sh" --uninstall
		test "$(ls "$share")" = data`, "sh", t.TempDir(), chartDir)
	cmd.Env = append(os.Environ(), "DESTDIR="+t.TempDir(), "PREFIX=/usr/local")
	out, err := cmd.CombinedOutput()
	bt.Want(t, tail(string(out)), err, nil)
}

func TestInstallLeavesTheHostsServiceAlone(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), "sh", "-exc", `
		../../packaging/stage.sh /bin/true "$1/archive"
		install=$1/archive/install.sh unit=$DESTDIR/etc/systemd/system/millrace.service
		mkdir -p "$(dirname "$unit")"
		echo 'ExecStart=/usr/bin/millrace serve' > "$unit"
		cp -a "$DESTDIR" "$1/before"

		PREFIX=/trial "$install"
		diff -r -x trial "$1/before" "$DESTDIR"
		grep -F '"/trial/bin/millrace" serve --config "/trial/etc/millrace/broker.properties"' \
			"$DESTDIR/trial/lib/systemd/system/millrace.service"
		PREFIX=/trial "$install" --uninstall
		diff -r -x trial "$1/before" "$DESTDIR"
		test "$(find "$DESTDIR/trial" -type f)" = "$DESTDIR/trial/etc/millrace/broker.properties"

		PREFIX=/usr/local "$install" | grep overrides
		test -f "$DESTDIR/usr/local/lib/systemd/system/millrace.service" -a -f "$DESTDIR/etc/millrace/broker.properties"
		PREFIX=/usr/local "$install" --uninstall
		diff -r "$1/before/etc/systemd" "$DESTDIR/etc/systemd"
		test -z "$(find "$DESTDIR/usr" -type f)"

		# These are the units that releases up to 0.9.0 wrote.
		echo 'ExecStart="/trial/bin/millrace" serve' > "$unit"
		PREFIX=/trial "$install" --uninstall 2>&1 | grep 'systemctl disable'
		test -f "$unit"
		echo 'ExecStart="/usr/local/bin/millrace" serve' > "$unit"
		PREFIX=/usr/local "$install" --uninstall
		test ! -e "$unit"`, "sh", t.TempDir())
	cmd.Env = append(os.Environ(), "DESTDIR="+t.TempDir())
	out, err := cmd.CombinedOutput()
	bt.Want(t, tail(string(out)), err, nil)
}
