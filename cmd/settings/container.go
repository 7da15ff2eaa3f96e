package settings

import (
	"os"

	"golang.org/x/sys/unix"

	"millrace/meta/config"
)

const originContainer = "default of --container"

// mountedFile looks for the named file in the configuration directories of Kafka's container images. It returns the path, or ""
// if there is none.
func mountedFile(name string) string {
	for _, dir := range []string{"/mnt/shared/config", "/opt/kafka/config", "/etc/kafka",
		"/bitnami/kafka/config", "/bitnami/kafka/config/kraft", "/opt/bitnami/kafka/config", "/opt/bitnami/kafka/config/kraft"} {
		if _, err := os.Stat(dir + "/" + name); !os.IsNotExist(err) {
			return dir + "/" + name
		}
	}
	return ""
}

// addContainerDefaults applies the defaults of --container to the settings that no source has set.
func addContainerDefaults(merged config.Settings) {
	unset := func(name string) bool {
		_, set := merged[name]
		return !set
	}
	if unset("log.dirs") && unset("log.dir") {
		merged["log.dirs"] = config.Setting{Value: volumeDir(), Origin: originContainer}
	}
	if unset("listeners") {
		merged["listeners"] = config.Setting{Value: "PLAINTEXT://0.0.0.0:9092", Origin: originContainer}
		if unset("advertised.listeners") && unset("controller.quorum.bootstrap.servers") && unset("controller.quorum.voters") {
			merged["advertised.listeners"] = config.Setting{Value: "PLAINTEXT://localhost:9092", Origin: originContainer}
		}
	}
}

// volumeDir returns the default data directory. It prefers a volume mounted for one of Kafka's images, because data outside a
// volume is deleted with the container.
func volumeDir() string {
	for _, dir := range [][]string{{"/bitnami/kafka/data", "/bitnami/kafka", "/bitnami"}, {"/var/lib/kafka/data", "/var/lib/kafka"}} {
		for _, volume := range dir {
			var s unix.Statx_t
			if unix.Statx(unix.AT_FDCWD, volume, 0, 0, &s) == nil && s.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0 {
				return dir[0]
			}
		}
	}
	return "/data"
}
