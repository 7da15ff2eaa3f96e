package broker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"millrace/internal/sys"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/node/datadir"
	"millrace/node/membership"
)

type protection = membership.Protection

func protectionOf(c *config.Broker) protection {
	if !c.AdminLogin {
		return protection{}
	}
	required := slices.ContainsFunc(c.Listeners, func(l config.Listener) bool { return c.Access.Logins[l.Name].Required })
	return protection{Logins: true, Kafka: required, ACLs: c.Access.Authorizer}
}

// lostProtection names the protections that was has and next lacks, or returns "".
func lostProtection(was, next protection) string {
	var lost []string
	if was.ACLs && !next.ACLs {
		lost = append(lost, "ACLs (authorizer.class.name)")
	}
	if was.Kafka && !next.Kafka || was.Logins && !next.Logins {
		lost = append(lost, "logins")
	}
	return strings.Join(lost, " and ")
}

// beingClosed reports whether anonymous clients are still super users, as they are while an open broker is being secured.
func beingClosed(c *config.Broker) bool {
	return slices.Contains(c.Access.SuperUsers, "User:ANONYMOUS") &&
		slices.ContainsFunc(c.Listeners, func(l config.Listener) bool { return c.Access.Logins[l.Name].Open })
}

// sharedProtection returns the protection that this node requires of nodes that join its cluster.
func sharedProtection(c *config.Broker) protection {
	if beingClosed(c) {
		return protection{}
	}
	return protectionOf(c)
}

func (b *Broker) protectionPath() string {
	return filepath.Join(filepath.Dir(b.dirs.StateDir()), datadir.ProtectionName)
}

// checkProtection refuses settings that enforce less than those of the last run.
func (b *Broker) checkProtection() error {
	path := b.protectionPath()
	if text, err := sys.ReadFile(path); !errors.Is(err, fs.ErrNotExist) {
		b.access.recorded = b.parseProtection(text, err)
	}
	b.access.lastRun = b.access.recorded
	for _, text := range b.dirs.Copies(datadir.ProtectionName) {
		b.access.lastRun = b.access.lastRun.Union(b.parseProtection(text, nil))
	}

	if lost := lostProtection(b.access.lastRun, protectionOf(b.config)); lost != "" && !b.config.Access.AllowDowngrade {
		return fmt.Errorf("data directory %s was last run with %s, which these settings turn off: "+
			"start with its settings (--config FILE) or, to open it on purpose, once with --set %s=true. "+
			"A lost password needs no restart: `millrace user passwd NAME --data-dir DIR`",
			filepath.Dir(path), lost, config.SecurityDowngrade)
	}
	return nil
}

// parseProtection takes the outcome of reading a record of the last run, and assumes the most if it is damaged.
func (b *Broker) parseProtection(text []byte, err error) (last protection) {
	if err == nil {
		err = json.Unmarshal(text, &last)
	}
	if err != nil {
		b.log.Warn("cannot read how the last run was secured; assuming logins and ACLs", "path", b.protectionPath(), "err", err)
		return protection{Logins: true, Kafka: true, ACLs: true}
	}
	return last
}

const joinAdvice = "join with this node's secured settings (--config FILE); only a member can be opened, with " + config.SecurityDowngrade

// checkJoiner runs on a member and refuses a joining node that enforces less than the cluster. The joining node checks that
// too, in inheritProtection, but cannot be trusted to.
func checkJoiner(image *cluster.Image, own, enforces config.Protection) error {
	// Listeners are closed one node after the other, so an open one counts only once the cluster is closed.
	required := image.Enforced | own&^(config.BeingClosed|config.ProtectEveryListener)
	if lost := required &^ enforces; lost != 0 {
		return fmt.Errorf("the cluster enforces %s, and the joining node does not: %s", lost, joinAdvice)
	}
	return nil
}

// inheritProtection makes a joining node, such as one with a new disk, enforce what the members enforce, since one open node
// would open the whole cluster. The result is saved at once, because a node that is killed while it catches up restarts as a
// member.
func (b *Broker) inheritProtection(ctx context.Context, members protection) error {
	if lost := lostProtection(members, protectionOf(b.config)); lost != "" {
		return fmt.Errorf("the cluster's other nodes run with %s, which these settings turn off: %s", lost, joinAdvice)
	}
	inherited := b.access.lastRun.Union(members)
	if inherited == b.access.lastRun {
		return nil
	}
	b.access.lastRun = inherited
	b.access.recorded = inherited
	return datadir.AwaitSpace(ctx, b.log, func() error { return datadir.WriteJSON(b.protectionPath(), inherited) })
}

// recordProtection runs once the listeners are open, so that settings that fail to start can be rolled back. Errors are only
// logged, because a broker must start on a full disk.
func (b *Broker) recordProtection() {
	path, last, now := b.protectionPath(), b.access.lastRun, protectionOf(b.config)
	lost := lostProtection(last, now)
	if lost != "" {
		b.log.Warn("security was turned off by "+config.SecurityDowngrade, "off", lost)
	} else if b.config.Access.AllowDowngrade && b.access.waived == 0 {
		b.log.Warn(config.SecurityDowngrade + " is not needed for this start: remove it")
	}
	if lost == "" && beingClosed(b.config) {
		now = last
	}
	now.HadLogins = !now.Logins && (b.config.AdminLogin || last.Logins || last.HadLogins)

	var err error
	if now != b.access.recorded {
		err = datadir.WriteJSON(path, now)
	}
	if err != nil {
		b.log.Error("cannot record how this run is secured, so the next start is compared with an earlier one", "path", path, "err", err)
		return
	}
	b.dirs.UpdateCopies(datadir.ProtectionName)
}
