package doctor

import (
	"fmt"
	"net"
	"slices"
	"strings"

	"millrace/meta/config"
)

// AdvertiseCure tells how to make a broker advertise an address that its clients reach.
func AdvertiseCure(address string) string {
	if _, _, err := net.SplitHostPort(address); err != nil {
		address = "HOST:PORT"
	}
	// KAFKA_ADVERTISED_LISTENERS would also move the listener, away from the port that a container publishes under another number.
	return fmt.Sprintf("restart the broker with --advertise %s, or its container with MILLRACE_ADVERTISED_LISTENERS=PLAINTEXT://%[1]s; "+
		"if it has several listeners, connect to the one that is meant for this network (docs/containers.md#addresses)", address)
}

// Reach reports what the settings of a broker in a container keep from being reached, although its ports are published.
func Reach(settings *config.Broker) (found []Finding) {
	if !slices.ContainsFunc(settings.Listeners, func(l config.Listener) bool { return !config.IsLoopback(l.AdvertisedHost) }) {
		l := settings.Listeners[0]
		found = append(found, Finding{Check: "advertised address", Level: Note,
			Found:  net.JoinHostPort(l.AdvertisedHost, fmt.Sprint(l.AdvertisedPort)),
			Says:   "clients in other containers or on other hosts can connect, but are then sent to their own loopback address",
			Repair: "for such clients, " + AdvertiseCure(fmt.Sprint("HOST:", l.Port))})
	}
	if host, port, err := net.SplitHostPort(settings.AdminListen); err == nil && config.IsLoopback(host) {
		f := Finding{Check: "admin endpoint", Level: Note, Found: settings.AdminListen,
			Says:   "the admin page and /metrics cannot be reached through a published port",
			Repair: "set MILLRACE_ADMIN_TOKEN to a secret of 16 characters or more"}
		hasTLS := slices.ContainsFunc(settings.Listeners, func(l config.Listener) bool { return strings.HasSuffix(l.Protocol, "SSL") })
		switch {
		case settings.AdminLogin && !hasTLS && !settings.AdminTLS:
			f.Repair += ", and MILLRACE_ADMIN_LISTEN=0.0.0.0:" + port + "; without TLS the page's login is not encrypted, " +
				"so publish the port only on 127.0.0.1"
		case settings.AdminLogin:
			f.Repair = "set MILLRACE_ADMIN_LISTEN=https://0.0.0.0:" + port + ", which uses the broker's certificate"
		case settings.AdminListenSet:
			f.Repair += ", and MILLRACE_ADMIN_LISTEN=0.0.0.0:" + port
		}
		found = append(found, f)
	}
	return found
}

// inContainer rewrites the repairs that cannot be carried out in a container, which has neither a shell nor a kernel of its own.
func inContainer(h Host, found []Finding) {
	for i := range found {
		f := &found[i]
		dir := h.Directories[0].Path
		if f.Directory != "" {
			dir = f.Directory
		}
		switch {
		case f.Repair == "", f.Check == "data directory", f.Check == "disk of its own", f.Check == "io_uring", f.Check == "page cache queries":
		case f.Check == "file system" && f.Level == Serious:
			f.Repair = fmt.Sprintf("mount a named volume at %s, or on the host run `chown -R %d` on the directory that is mounted there",
				dir, h.UID)
		case f.Check == "file system" && strings.Contains(f.Repair, "--data-dir"):
			f.Repair = "mount a volume from a local ext4 or XFS at " + dir
		case f.Check == "open files":
			f.Repair = "run the container with --ulimit nofile=1048576"
		case f.Check == "locked memory":
			f.Repair = "run the container with --ulimit memlock=67108864"
		default:
			f.Repair = "on the container's host: " + f.Repair
		}
	}
}
