package broker

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"

	"millrace/access/sasl"
	"millrace/internal/logs"
	"millrace/internal/sys"
	"millrace/kafka"
	"millrace/meta/config"
	"millrace/netio"
)

// accessParts holds the broker's state for authentication, authorization and the audit log.
type accessParts struct {
	lastRun  protection        // by the file beside the cluster state and its copies
	recorded protection        // by that file alone
	waived   config.Protection // What the cluster enforces but this run does not.

	watch     sync.WaitGroup
	stopWatch context.CancelFunc

	audit       *slog.Logger
	auditFile   *os.File
	auditOutput *logs.Output

	bootstrap     sync.WaitGroup
	stopBootstrap context.CancelFunc
}

func (b *Broker) openAudit() error {
	a := &b.access
	a.audit = logs.For(b.log, config.AuditLogger)
	if b.config.Access.AuditFile == "" {
		return nil
	}
	var err error
	a.auditFile, err = os.OpenFile(b.config.Access.AuditFile, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return fmt.Errorf("millrace.audit.log: %w; name a file in a directory that the broker can write", err)
	}
	a.auditOutput = logs.NewOutput(a.auditFile, false)
	// The audit log has its own levels, so that no client can turn it off.
	a.audit = logs.New(a.auditOutput, config.LogLevels{}, config.AuditLogger)
	return nil
}

func (a *accessParts) auditDropped() int64 { return logs.Dropped(a.audit) }

func (a *accessParts) close() error {
	if a.stopBootstrap != nil {
		a.stopBootstrap()
	}
	a.bootstrap.Wait()
	output := a.auditOutput
	a.auditOutput = nil
	if output == nil {
		return nil
	}
	output.Flush()
	return a.auditFile.Close()
}

// localListener returns the admin socket of a secured broker.
func (b *Broker) localListener() []netio.Listener {
	if !b.config.Access.Enabled || sys.Simulated { // The simulated kernel has no Unix sockets.
		return nil
	}
	return []netio.Listener{{Name: kafka.LocalListener, Unix: true, Address: b.config.AdminSocket()}}
}

// prepareAccess runs before the listeners open.
func (b *Broker) prepareAccess(ctx context.Context) error {
	if err := b.node.Access.CheckKeys(ctx); err != nil {
		return err
	}
	b.restrictState()
	b.bootstrapUsers(ctx)
	b.warnOfAccess()
	return nil
}

// restrictState keeps other users out of the cluster state, which holds password verifiers. An older release or a restored
// backup may have left it readable.
func (b *Broker) restrictState() {
	if !b.config.Access.Enabled {
		return
	}
	for _, path := range []string{b.dirs.StateDir(), b.dirs.StateDir() + ".copy"} {
		if info, err := os.Stat(path); err == nil && info.Mode()&0o007 != 0 {
			if err := os.Chmod(path, info.Mode()&^0o007); err != nil {
				b.log.Warn("other users can read password verifiers: run `chmod o= PATH`", "path", path, "err", err)
			}
		}
	}
}

// warnOfAccess logs the settings that protect less than they seem to.
func (b *Broker) warnOfAccess() {
	access, image := b.config.Access, b.node.Image()
	if !access.Authorizer && len(access.SuperUsers)+len(image.ACLs()) > 0 {
		b.log.Warn("super.users and ACLs are not enforced, so every client may do everything: " +
			"set authorizer.class.name=" + config.StandardAuthorizer)
	}
	if access.Enabled && access.AuditFile == "" && b.config.LogLevels.Of(config.AuditLogger) > slog.LevelInfo {
		b.log.Warn("millrace.log.level turns the audit log off: add audit=info to it, or set millrace.audit.log")
	}
	if access.Authorizer && beingClosed(b.config) {
		b.log.Warn("clients without a login may do everything: " +
			"once all have one, remove the open listener, and User:ANONYMOUS from super.users")
	}
	for _, l := range b.config.Listeners {
		mechanisms := access.Logins[l.Name].Mechanisms
		needsPassword := slices.ContainsFunc(mechanisms, func(m string) bool { return m != sasl.OAuthBearer })
		if needsPassword && len(image.Users())+len(access.Logins[l.Name].Passwords) == 0 {
			b.log.Warn("there is no user yet: run `millrace user create NAME --data-dir DIR` on this host",
				"listener", l.Name, "dir", b.config.DataDir)
		}
		readable := slices.ContainsFunc(mechanisms, func(m string) bool { return !strings.HasPrefix(m, "SCRAM") })
		if readable && l.Protocol == "SASL_PLAINTEXT" && !config.IsLoopback(l.Host) {
			b.log.Warn("PLAIN and OAUTHBEARER send passwords and tokens unencrypted: use SASL_SSL", "listener", l.Name)
		}
	}
}
