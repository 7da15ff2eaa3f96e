package broker

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"millrace/access/acl"
	"millrace/access/audit"
	"millrace/meta/cluster"
	"millrace/meta/config"
)

// This file makes a node enforce the security that its cluster enforces. protection.go compares only with the node's own last
// run.

const (
	declareTimeout  = 5 * time.Second
	protectionCheck = 10 * time.Second // The check also runs whenever a broker's registration changes.
)

// checkEnforced refuses to start a node whose settings enforce less than its cluster does. It runs on an up-to-date image,
// before the node registers.
func (b *Broker) checkEnforced() error {
	missing := b.machine.Image().Missing(b.config.NodeID, b.config.Protection())
	if missing != 0 && !b.config.Access.AllowDowngrade {
		return fmt.Errorf("the cluster enforces %s, which these settings turn off: "+
			"start with this node's secured settings (--config FILE) or, to open the cluster on purpose, once with --set %s=true",
			missing, config.SecurityDowngrade)
	}
	b.access.waived = missing
	return nil
}

// watchProtection tells the cluster what this member enforces, and warns while the members differ. It runs once the listeners
// are open, so that settings that fail to start do not count.
func (b *Broker) watchProtection(start context.Context) {
	if waived := b.access.waived; waived != 0 {
		b.log.Warn("this node opens its cluster, as "+config.SecurityDowngrade+" allows", "off", waived.String())
		b.access.auditWaiver(b.config.NodeID, waived)
	}
	declare := func(ctx context.Context) {
		attempt, cancel := context.WithTimeout(ctx, declareTimeout)
		defer cancel()
		if err := b.node.DeclareProtection(attempt, b.access.waived); err != nil && ctx.Err() == nil {
			b.log.Warn("the cluster does not know yet what this node enforces", "err", err)
		}
	}
	declare(start)
	changed := make(chan struct{}, 1)
	b.machine.OnChange(func(d cluster.Delta) {
		if d.Brokers && len(changed) == 0 { // This is the only sender, so the send cannot block.
			changed <- struct{}{}
		}
	})
	ctx, stop := context.WithCancel(context.Background())
	b.access.stopWatch = stop
	b.access.watch.Go(func() {
		logged := map[int32]string{}
		for {
			select {
			case <-ctx.Done():
				return
			case <-changed:
			case <-time.After(protectionCheck):
			}
			declare(ctx)
			now := b.node.Unprotected()
			b.logUnprotected(logged, now)
			logged = now
		}
	})
}

func (b *Broker) logUnprotected(before, now map[int32]string) {
	for _, id := range slices.Sorted(maps.Keys(now)) {
		if now[id] != before[id] {
			b.log.Warn("securing the cluster is unfinished: a node lets clients bypass it; restart that node with the secured settings",
				"node", id, "lacks", now[id])
		}
	}
	if len(now) == 0 && len(before) > 0 {
		b.log.Info("all nodes enforce the same logins and ACLs")
	}
}

func (a *accessParts) stopWatching() {
	if a.stopWatch != nil {
		a.stopWatch()
	}
	a.watch.Wait()
}

// auditWaiver records a security downgrade in the audit log. It writes directly, because the downgrade may have turned auditing
// off.
func (a *accessParts) auditWaiver(nodeID int32, waived config.Protection) {
	audit.New(a.audit).Write(audit.Event{Kind: "changed", Operation: config.SecurityDowngrade, Resource: acl.Cluster.String(),
		Name: fmt.Sprint("node ", nodeID), Detail: "serves without " + waived.String()})
}
