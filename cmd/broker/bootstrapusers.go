package broker

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"time"

	"millrace/access/acl"
	"millrace/internal/sleep"
	"millrace/meta/cluster"
)

const bootstrapTimeout = 10 * time.Second

// bootstrapUsers creates the users that the settings name, if they are due, and otherwise says which are missing. It changes no user
// that exists. It must run before this run's protection is recorded or declared.
func (b *Broker) bootstrapUsers(ctx context.Context) {
	if image := b.node.Image(); !bootstrapDue(image, b.access.lastRun) {
		for _, user := range b.missingUsers(image) {
			b.log.Warn("a bootstrap user does not exist, and is not created since it may have been deleted: "+
				"run `millrace user create NAME --data-dir DIR` on this host, or remove it from the settings",
				"user", user.Name, "dir", b.config.DataDir)
		}
		return
	}

	err := b.createMissingUsers(ctx)
	if err == nil {
		return
	}
	b.log.Warn("millrace.bootstrap.users will be created as soon as possible", "err", err)
	retries, stop := context.WithCancel(context.Background())
	b.access.stopBootstrap = stop
	b.access.bootstrap.Go(func() {
		for b.createMissingUsers(retries) != nil {
			if !sleep.For(retries, shortRetry) {
				return
			}
		}
	})
}

// bootstrapDue reports whether no earlier start can have created the bootstrap users: either there has never been a user, or no node
// has run with logins, which those settings turn on. So one that was deleted stays deleted.
func bootstrapDue(image *cluster.Image, lastRun protection) bool {
	declared := slices.ContainsFunc(image.Brokers(), func(b *cluster.Broker) bool { return b.Enforces != 0 })
	return !image.HadUsers() || !(lastRun.Logins || lastRun.HadLogins || declared)
}

// missingUsers returns the changes that would create the bootstrap users that an image lacks.
func (b *Broker) missingUsers(image *cluster.Image) (changes []cluster.UserChange) {
	for name, credential := range b.config.BootstrapUsers() {
		if image.User(name) != nil {
			continue
		}
		i := slices.IndexFunc(changes, func(c cluster.UserChange) bool { return c.Name == name })
		if i < 0 {
			i, changes = len(changes), append(changes, cluster.UserChange{Name: name})
		}
		changes[i].Set = append(changes[i].Set, credential)
	}
	return changes
}

func (b *Broker) createMissingUsers(ctx context.Context) error {
	image := b.node.Image()
	command := cluster.AlterUsers{Bootstrap: len(image.Users()) == 0, Changes: b.missingUsers(image)}
	if len(command.Changes) == 0 {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, bootstrapTimeout)
	defer cancel()
	command.Secret = rand.Text()
	outcomes, err := b.node.Controller.AlterUsers(ctx, command)
	for i, outcome := range outcomes {
		err = errors.Join(err, outcome.Err())
		if err == nil {
			b.node.Access.Internal().AuditChange("millrace.bootstrap.users", acl.User, command.Changes[i].Name, "")
		}
	}
	return err
}
