package broker

import (
	"maps"
	"net/netip"
	"strings"

	"millrace/internal/logs"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/netio"
	"millrace/node"
)

// Reread applies the dynamic settings of a reloaded configuration and logs the changes that need a restart. The cluster's
// dynamic configs still take precedence.
func (b *Broker) Reread(again *config.Broker) error {
	now, waiting, err := b.config.Reread(again)
	if err == nil {
		err = node.CheckStaticOffsetsTopic(b.node.Image(), now)
	}
	if err != nil {
		return err
	}
	b.node.Reread(now)
	b.logNotices(again)
	b.log.Info("settings read again")
	if len(waiting) > 0 {
		b.log.Warn("some changed settings take effect only at the next start", "settings", strings.Join(waiting, ","))
	}
	return nil
}

func (b *Broker) setLogLevels(r *config.Resolver) {
	if levels := r.LogLevels(); !maps.Equal(levels, b.levels) { // Storing unchanged levels would reset those that clients have set.
		b.levels = levels
		logs.LevelsOf(b.log).Store(&levels)
	}
}

func (b *Broker) limitConnections(r *config.Resolver) {
	limits := netio.Limits{Rate: r.ConnectionRate(""), ListenerRate: map[string]int{}}
	limits.Max, limits.PerAddress, limits.Overrides = r.ConnectionsMax()
	for _, l := range b.config.Listeners {
		limits.ListenerRate[l.Name] = r.ConnectionRate(l.Name)
	}
	if err := b.net.Limit(limits); err != nil {
		b.log.Error("the connection limits could not be changed", "err", err)
	}
}

// limitAddresses applies the connection rate quotas of IP addresses.
func (b *Broker) limitAddresses(d cluster.Delta) {
	if !d.Quotas {
		return
	}
	other, own := 0, make(map[netip.Addr]int)
	for _, e := range d.Image.QuotaEntities() {
		rate := int(d.Image.Quotas(e)[cluster.ConnectionCreationRate])
		if ip := e[cluster.QuotaIP]; ip.Match == cluster.QuotaDefault {
			other = rate
		} else if address, err := netip.ParseAddr(ip.Name); err == nil {
			own[address.Unmap()] = rate
		}
	}
	b.net.LimitAddresses(other, own)
}
