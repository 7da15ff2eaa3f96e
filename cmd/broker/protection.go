package broker

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"millrace/meta/config"
	"millrace/node/datadir"
)

// protectionName is the file that keeps a forgotten --config from opening a secured broker. It is not part of the cluster
// state, because nodes are secured one by one and a repair must not lose it.
const protectionName = "secured.json"

// joiningName is the file that says that inheritProtection is still due. A node is a member before it has the cluster's
// state, and may be killed in between.
const joiningName = "joining"

// protection is what a broker's settings enforce.
type protection struct {
	Logins bool `json:"logins"` // for MQTT and the admin endpoint
	Kafka  bool `json:"kafka"`  // logins on a Kafka listener
	ACLs   bool `json:"acls"`
}

func protectionOf(c *config.Broker) protection {
	if !c.AdminLogin {
		return protection{}
	}
	required := slices.ContainsFunc(c.Listeners, func(l config.Listener) bool { return c.Access.Logins[l.Name].Required })
	return protection{Logins: true, Kafka: required, ACLs: c.Access.Authorizer}
}

// lostIn names what p enforces and next does not, or returns "".
func (p protection) lostIn(next protection) string {
	switch {
	case p.ACLs && !next.ACLs:
		return "ACLs (authorizer.class.name)"
	case p.Kafka && !next.Kafka, p.Logins && !next.Logins:
		return "logins"
	}
	return ""
}

// beingClosed reports whether anonymous clients are still super users, as they are while an open broker is being secured.
func beingClosed(c *config.Broker) bool {
	return slices.Contains(c.Access.SuperUsers, "User:ANONYMOUS") &&
		slices.ContainsFunc(c.Listeners, func(l config.Listener) bool { return c.Access.Logins[l.Name].Open })
}

func (b *Broker) protectionPath() string {
	return filepath.Join(filepath.Dir(b.dirs.StateDir()), protectionName)
}

func (b *Broker) joiningPath() string {
	return filepath.Join(filepath.Dir(b.dirs.StateDir()), joiningName)
}

func (b *Broker) markFirstJoin() error {
	if IsMember(b.config.DataDirs) {
		return nil
	}
	return datadir.WriteJSON(b.joiningPath(), true)
}

// checkProtection refuses settings that enforce less than those of the last run.
func (b *Broker) checkProtection() error {
	path, last := b.protectionPath(), &b.access.lastRun
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = json.Unmarshal(text, last)
	}
	if err != nil {
		b.log.Warn("cannot read how the last run was secured; assuming logins and ACLs", "path", path, "err", err)
		*last = protection{true, true, true}
	}
	if lost := last.lostIn(protectionOf(b.config)); lost != "" && !b.config.Access.AllowDowngrade {
		return fmt.Errorf("data directory %s, or its cluster, was last run with %s, which these settings turn off: start with its settings (--config FILE) or, "+
			"to open it on purpose, once with --set %s=true. A lost password needs no restart: `millrace user passwd NAME --data-dir DIR`",
			filepath.Dir(path), lost, config.SecurityDowngrade)
	}
	return nil
}

// inheritProtection holds a node that has joined with an empty directory, as after a change of disk, to what the cluster's
// users and ACLs imply. One open node would open the cluster. The file makes the next start fail too.
func (b *Broker) inheritProtection() error {
	if _, err := os.Stat(b.joiningPath()); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	image := b.machine.Image()
	implied := protection{Logins: len(image.Users())+len(image.ACLs()) > 0, ACLs: len(image.ACLs()) > 0}
	if implied.lostIn(protectionOf(b.config)) == "" {
		return os.Remove(b.joiningPath())
	}
	if err := datadir.WriteJSON(b.protectionPath(), implied); err != nil {
		return err
	}
	if err := os.Remove(b.joiningPath()); err != nil {
		return err
	}
	return b.checkProtection()
}

// recordProtection runs once the listeners are open, so that settings that fail to start can be rolled back. Errors are only
// logged, because a broker must start on a full disk.
func (b *Broker) recordProtection() {
	path, last, now := b.protectionPath(), b.access.lastRun, protectionOf(b.config)
	lost := last.lostIn(now)
	if lost != "" {
		b.log.Warn("security was turned off by "+config.SecurityDowngrade, "off", lost)
	} else if b.config.Access.AllowDowngrade {
		b.log.Warn(config.SecurityDowngrade + " is not needed for this start: remove it")
	}
	var err error
	switch {
	case now == last, lost == "" && beingClosed(b.config):
	case now == protection{}:
		err = os.Remove(path)
	default:
		err = datadir.WriteJSON(path, now)
	}
	if err != nil {
		b.log.Error("cannot record how this run is secured, so the next start is compared with an earlier one", "path", path, "err", err)
	}
}
