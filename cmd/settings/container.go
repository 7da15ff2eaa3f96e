package settings

import (
	"cmp"
	"net"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"millrace/meta/config"
)

const originContainer = "default of --container"

// InImage reports whether the environment is that of the container image.
func InImage(environ []string) bool { return slices.Contains(environ, environPrefix+"IMAGE=true") }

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
		override(merged, config.Settings{"log.dirs": {Value: VolumeDir(), Origin: originContainer}})
	}
	if unset("listeners") {
		merged["listeners"] = config.Setting{Value: "PLAINTEXT://0.0.0.0:9092", Origin: originContainer}
		if unset("advertised.listeners") {
			advertiseByDefault(merged)
		}
	}
	// The token is what a published admin port needs, and has no other use in a container. With logins the port would also
	// accept passwords unencrypted, so opening it stays an explicit choice.
	if unset("millrace.admin.listen") && merged["millrace.admin.token"].Value != "" {
		if b, err := config.ParseBroker(merged); err == nil && !b.AdminLogin {
			merged["millrace.admin.listen"] = config.Setting{Value: "0.0.0.0:9644", Origin: originContainer}
		}
	}
}

// advertiseByDefault sets the advertised address of the default listener: the host and port of the settings that Kafka had
// for this before version 3, or else localhost for a single broker.
func advertiseByDefault(merged config.Settings) {
	host, port := merged["advertised.host.name"], merged["advertised.port"]
	_, hasServers := merged["controller.quorum.bootstrap.servers"]
	_, hasVoters := merged["controller.quorum.voters"]
	if host.Value == "" && (hasServers || hasVoters) {
		return
	}
	address := net.JoinHostPort(cmp.Or(host.Value, "localhost"), cmp.Or(port.Value, "9092"))
	merged["advertised.listeners"] = config.Setting{Value: "PLAINTEXT://" + address, Origin: cmp.Or(host.Origin, port.Origin, originContainer)}
	delete(merged, "advertised.host.name")
	delete(merged, "advertised.port")
}

// VolumeDir returns the default data directory of --container. It prefers a volume mounted for one of Kafka's images, because
// data outside a volume is deleted with the container.
func VolumeDir() string {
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
