package diagnosis

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// quotaThrottledMin is the fraction of the time from which a quota counts as holding a client back.
const quotaThrottledMin = 0.05

// quotas finds the throttled clients. Those with half of the cluster's traffic or more are major.
func (a *analysis) quotas() (major, minor []Finding) {
	type effect struct {
		rule     Throttle
		fraction float64 // On the node where it is largest.
		nodes    []int32
	}
	effects := map[key]effect{}
	for _, n := range a.measured {
		for _, c := range n.Clients {
			for _, t := range c.Throttles {
				if fraction := n.fraction(t.Seconds); fraction >= quotaThrottledMin {
					k := key{client: c.identity(), quota: t.Quota}
					effects[k] = effect{t, max(effects[k].fraction, fraction), including(effects[k].nodes, n.ID)}
				}
			}
		}
	}

	traffic := rank(a.measured, Flow.wireBytes)
	total := traffic.sum()
	outdated := ranking{}
	outrunning := a.outrunningClients()
	for k, e := range effects {
		if e.rule.Changed {
			outdated[k.client] = e.fraction
			continue
		}

		if slices.ContainsFunc(outrunning, func(other Finding) bool { return other.key.client == k.client }) {
			continue // That finding says to lower the quota.
		}

		quota := k.quota
		if e.rule.Limit > 0 {
			quota = e.rule.setting(1)
		}
		f := Finding{
			Cause: Quota, Nodes: e.nodes, severity: e.fraction, key: k,
			Subject: "a quota on " + k.client.String(),
			Text: sentence("the quota %s throttled %s for %s of the time on %s.",
				quota, k.client, percent(e.fraction), a.name(e.nodes...)),
			Advice:   "Unless that is intended, raise the quota. A throttled client does not show how much it wants, so look again afterwards.",
			Commands: e.rule.raise(k.client),
		}
		if e.rule.isDefault() {
			f.Advice += " That quota is the default for others too, so the command gives this client one of its own."
		}
		if traffic[k.client] >= total/2 {
			major = append(major, f)
		} else {
			minor = append(minor, f)
		}
	}

	if len(outdated) > 0 {
		a.note("A quota that has changed since has throttled %s. A connection waits that throttle out, unless the client reconnects.",
			outdated.first())
	}
	return major, minor
}

func (t Throttle) setting(factor float64) string {
	return fmt.Sprintf("%s=%s", t.Quota, strconv.FormatFloat(factor*t.Limit, 'f', -1, 64))
}

// isDefault reports whether a rule is for all users or for all client ids that have none of their own.
func (t Throttle) isDefault() bool {
	return (t.User != nil && *t.User == "*") || (t.Client != nil && *t.Client == "*")
}

// raise returns the command that gives a client four times the rule's limit, if the rule is known. It changes the rule itself, unless
// that is a default for all others too.
func (t Throttle) raise(who identity) []string {
	switch {
	case t.User == nil && t.Client == nil:
		return nil
	case t.isDefault():
		return newQuota(who, t.setting(4))
	}
	return t.change(t.setting(4))
}

// change returns the command that changes a rule.
func (t Throttle) change(setting string) []string {
	words := []string{"quota", "set"}
	if t.User != nil {
		words = append(words, "--user", *t.User)
	}
	if t.Client != nil {
		words = append(words, "--client-id", *t.Client)
	}
	return command(append(words, setting)...)
}

// quotaCommand returns the command that limits a client. It changes the rule for that client id if there is one, and no rule that other
// client ids share.
func (a *analysis) quotaCommand(who identity, setting string) []string {
	quota, _, _ := strings.Cut(setting, "=")
	for _, n := range a.measured {
		for _, c := range n.Clients {
			for _, rule := range c.Quotas {
				if c.identity() == who && rule.Quota == quota && rule.Client != nil && !rule.isDefault() {
					return rule.change(setting)
				}
			}
		}
	}
	return newQuota(who, setting)
}

// newQuota returns the command that sets a quota for one client alone, or none if its name would stand for all.
func newQuota(who identity, setting string) []string {
	if who.user == "*" || who.id == "*" {
		return nil
	}
	return Throttle{User: &who.user, Client: &who.id}.change(setting)
}
