package cli

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"runtime/debug"
	"strings"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/spf13/cobra"

	"millrace/cmd/broker"
	"millrace/cmd/cli/base"
	"millrace/cmd/doctor"
	"millrace/cmd/owner"
	"millrace/cmd/settings"
	"millrace/meta/config"
	"millrace/node/datadir"
	"millrace/perf"
)

// stopTimeout limits how long a shutdown waits for clients. Service managers kill the process after 90 s or less.
const stopTimeout = 30 * time.Second

func serveCommand(a *base.App) *cobra.Command {
	var (
		flags     settings.Flags
		print     bool
		asJSON    bool
		ephemeral bool
	)
	started := time.Now()
	cmd := &cobra.Command{
		Use:   "serve [FILE]",
		Short: "Run a broker",
		Long: `Run a broker until SIGTERM or SIGINT. It then answers pending requests and fsyncs everything; another signal a
second or more after the first ends the process at once. SIGHUP reads the settings again: the dynamic ones take effect,
and changes to others are logged. SIGQUIT logs the stacks of all goroutines, and the broker keeps running.

Settings have Kafka's names; millrace's own have the prefix "millrace.". They come from the command line
(--set and the short forms), the environment (MILLRACE_LOG_RETENTION_MS is log.retention.ms; with --kafka-env, so is
KAFKA_LOG_RETENTION_MS) and a properties file (FILE or --config), in this order of precedence. --print-config lists
them all; docs/reference/configuration.md explains them. Defaults for topic configs, such as log.retention.ms for
retention.ms, are set in the same places; topic create --config overrides them for one topic.`,
		Example: `  millrace serve --data-dir ./data
  millrace serve --data-dir /var/lib/millrace --listen 0.0.0.0:9092 --advertise broker1.example.org:9092
  millrace serve --config broker.properties --set log.retention.ms=86400000`,
		Args: configArgument,
		RunE: func(cmd *cobra.Command, _ []string) error {
			err := base.RefuseEmpty(cmd, "config", "data-dir", "listen", "advertise", "node-id", "peer-listen", "cluster-secret")
			if err != nil {
				return err
			}
			if ephemeral {
				return serveEphemeral(cmd.Context(), a, flags, started)
			}
			loaded, err := loadSettings(a, flags)
			if err != nil {
				return base.Usagef("settings:%s", listed(err))
			}
			if print {
				return printConfig(cmd.Context(), a, loaded, asJSON)
			}
			if asJSON {
				return base.Usagef("--json requires --print-config")
			}
			again := func() (*config.Broker, error) { return loadSettings(a, flags) }
			return withLog(a, loaded, func(log *slog.Logger) error {
				if flags.Container {
					logReach(log, loaded)
				}
				return runServe(cmd.Context(), a, log, loaded, started, again, nil)
			})
		},
	}
	f := cmd.Flags()
	f.StringVarP(&flags.ConfigFile, "config", "c", "", "properties file with settings")
	f.StringArrayVarP(&flags.Set, "set", "s", nil, "KEY=VALUE of a setting; repeatable")
	f.StringVarP(&flags.DataDir, "data-dir", "d", "", "directory that all data is kept in, or several separated by commas (log.dirs)")
	f.StringVarP(&flags.Listen, "listen", "l", "",
		"HOST:PORT to listen on; if the settings have a single listener, it keeps its protocol (listeners)")
	f.StringVarP(&flags.Advertise, "advertise", "a", "", "HOST:PORT that clients are told to connect to (advertised.listeners)")
	f.StringArrayVar(&flags.MQTT, "mqtt", nil,
		"`HOST:PORT` to serve MQTT on, optionally prefixed with mqtts://, ws:// or wss://; repeatable (millrace.mqtt.listeners)")
	f.StringVar(&flags.NodeID, "node-id", "", "id of this broker in its cluster (node.id)")
	f.StringArrayVar(&flags.Cluster, "cluster", nil,
		"peer addresses of the cluster to create or join, as `HOST:PORT,...` (controller.quorum.bootstrap.servers)")
	f.StringVar(&flags.PeerListen, "peer-listen", "", "HOST:PORT to listen on for the other nodes (millrace.cluster.listen)")
	f.StringVar(&flags.ClusterSecret, "cluster-secret", "", "`FILE` with the secret that all nodes share (millrace.cluster.secret.file)")
	addImageFlags(cmd, &flags)
	f.BoolVar(&print, "print-config", false, "print every setting with value, source, effect and meaning, and exit")
	f.BoolVar(&asJSON, "json", false, "print JSON (with --print-config)")
	f.BoolVar(&ephemeral, "ephemeral", false,
		"for tests: use a free port and a temporary directory, print the address when ready, and stop with the parent process")
	for _, other := range []string{"data-dir", "container", "print-config", "json"} {
		cmd.MarkFlagsMutuallyExclusive("ephemeral", other)
	}
	return cmd
}

// logReach logs what cannot be reached from outside the container. Other programs' clients report only a refused connection,
// and the log is where their users look next.
func logReach(log *slog.Logger, loaded *config.Broker) {
	for _, f := range doctor.Reach(loaded) {
		log.Info(f.Says, "address", f.Found, "remedy", f.Repair)
	}
}

// loadSettings reads the broker's settings. It accepts settings that are valid only in a cluster if the data directory belongs
// to a cluster member.
func loadSettings(a *base.App, flags settings.Flags) (*config.Broker, error) {
	merged, err := settings.Merge(flags, a.Environ)
	if err != nil {
		return nil, err
	}
	if _, given := merged[config.MemoryLimit]; !given && a.HeapLimit.Value != "" {
		merged[config.MemoryLimit] = a.HeapLimit
	}
	loaded, err := config.ParseBroker(merged)
	if err == nil {
		return datadir.WithMetadataDir(loaded), nil
	}
	if member, fault := config.ParseMember(merged); fault == nil {
		if member = datadir.WithMetadataDir(member); broker.IsMember(member.DataDirs) {
			return member, nil
		}
	}
	return loaded, err
}

// listed formats an error to follow a colon. Several joined errors get an indented line each.
func listed(err error) string {
	faults := strings.Split(err.Error(), "\n")
	if len(faults) == 1 {
		return " " + faults[0]
	}
	return "\n  " + strings.Join(faults, "\n  ")
}

// garbagePercent is the default GOGC. The steady state allocates nothing, so collections are rare. After a burst of large
// requests, half of Go's default of 100 keeps memory within its limits even if the collector is scheduled late.
const garbagePercent = 50

// tellManager reports the broker's state to a service manager that waits for it (systemd's Type=notify).
func tellManager(log *slog.Logger, state string) {
	if _, err := daemon.SdNotify(false, state); err != nil {
		log.Warn("could not notify the service manager", "state", state, "err", err)
	}
}

// tellWaiting reports a node that is waiting for other nodes as ready. Otherwise the service manager would kill it, or never
// start the next node.
func tellWaiting(log *slog.Logger, reason error) {
	state := daemon.SdNotifyReady + "\nSTATUS="
	if reason != nil {
		state += strings.ReplaceAll(reason.Error(), "\n", " ")
	}
	tellManager(log, state)
}

// tuneRuntime sets the garbage collector and the timers of this process for a broker.
func tuneRuntime(log *slog.Logger, loaded *config.Broker) {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(garbagePercent)
	}
	if limit := loaded.Memory.Limit; limit > 0 {
		debug.SetMemoryLimit(limit)
		log.Info("memory budgets follow a limit; --print-config shows them", "setting", config.MemoryLimit, "bytes", limit)
	}
	if err := perf.RelaxTimers(); err != nil {
		log.Debug("could not relax timers; the broker will use more CPU than necessary", "err", err)
	}
}

// runServe runs a broker until it is interrupted or expelled from its cluster. again reloads the settings on SIGHUP, and onReady,
// which may be nil, receives the listeners' addresses.
func runServe(
	parent context.Context, a *base.App, log *slog.Logger, loaded *config.Broker, started time.Time,
	again func() (*config.Broker, error), onReady func(addresses []string),
) error {
	ctx, stop := base.Interruptible(parent)
	defer stop()
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP) // A SIGHUP during startup is queued and handled afterwards.
	defer signal.Stop(hangups)
	tuneRuntime(log, loaded)
	nodeID := slog.Any("node_id", loaded.NodeID)
	if !loaded.NodeIDSet && (loaded.Cluster.Enabled || broker.IsMember(loaded.DataDirs)) {
		nodeID = slog.Attr{} // The cluster assigns the id later.
	}
	log.Info("broker starting", "version", a.Version, nodeID, "data_dirs", strings.Join(loaded.DataDirs, ","), "pid", os.Getpid())
	defer func() {
		for _, dir := range loaded.DataDirs {
			if err := owner.Restore(dir); err != nil {
				log.Warn("could not restore the owner of the data directory", "err", err)
			}
		}
	}()
	b, err := broker.Open(ctx, loaded, broker.Program{Version: a.Version, Environ: a.Environ, Compact: compactProcess,
		OnWait: func(reason error) { tellWaiting(log, reason) }}, log)
	if err != nil {
		if ctx.Err() != nil {
			log.Info("broker stopped before it was ready")
			return nil
		}
		return err
	}
	log.Info("broker ready", "listeners", strings.Join(b.Addresses(), ","), "admin", b.AdminAddress(),
		"cluster_id", b.ClusterID(), "node_id", b.NodeID(), "checksums", perf.ChecksumPath(), "took_ms", time.Since(started).Milliseconds())
	tellManager(log, daemon.SdNotifyReady)
	if onReady != nil {
		onReady(b.Addresses())
	}
	var expelled error
	for ctx.Err() == nil && expelled == nil {
		select {
		case expelled = <-b.Expelled():
			log.Warn("broker is no longer a member of its cluster", "reason", expelled)
		case <-ctx.Done():
		case <-hangups:
			read, err := again()
			if err == nil {
				err = b.Reread(read)
			}
			if err != nil {
				log.Error("settings stay as they were", "err", err)
			}
		}
	}
	tellManager(log, daemon.SdNotifyStopping)
	log.Info("broker stopping")
	if expelled == nil {
		b.AwaitTurn()
	}
	stopping, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
	defer cancel()
	stopped := time.Now()
	if err := b.Close(stopping); err != nil {
		return fmt.Errorf("stop: %w", err)
	}
	log.Info("broker stopped", "took_ms", time.Since(stopped).Milliseconds())
	if errors.Is(expelled, broker.ErrRemoved) {
		return nil // A planned removal is a success, so that a service manager does not restart the broker.
	}
	return expelled
}
