package settings_test

import (
	"testing"

	"millrace/cmd/settings"
)

func TestOtherDataDirectoriesSupersedeKafkasMetadataDir(t *testing.T) {
	const state, logs = "KAFKA_METADATA_LOG_DIR=/state", "KAFKA_LOG_DIRS=/logs"
	f := func(want string, flags settings.Flags, environ ...string) {
		t.Helper()
		flags.KafkaEnv = true
		merged, err := settings.Merge(flags, environ)
		if got := merged["metadata.log.dir"]; err != nil || got.Value != "/state" || got.SupersededBy != want {
			t.Errorf("%v: %+v (%v), want it superseded by %q", environ, got, err, want)
		}
	}
	f("", settings.Flags{}, state, logs)
	f("", settings.Flags{DataDir: "/logs"}, state, logs)
	f("", settings.Flags{DataDir: "/x/../logs/"}, state, logs)
	f("--data-dir", settings.Flags{DataDir: "/other"}, state, logs)
	f("environment MILLRACE_LOG_DIRS", settings.Flags{}, state, "MILLRACE_LOG_DIRS=/other")
	f("default of --container", settings.Flags{Container: true}, state)
	f("", settings.Flags{Container: true}, "MILLRACE_METADATA_LOG_DIR=/state")
	f("", settings.Flags{Container: true, Set: []string{"metadata.log.dir=/state"}}, state)
}
