package config

import (
	"fmt"
	"slices"
)

// The topic configs that turn tiering on and off.
const (
	RemoteStorage         = "remote.storage.enable"
	RemoteCopyDisable     = "remote.log.copy.disable"
	RemoteDeleteOnDisable = "remote.log.delete.on.disable"
)

// asTotal is the local retention value that means "the same as the total retention".
const asTotal = -2

// topicTiering lists the topic configs of tiered storage. numbered takes the default and then the minimum.
func topicTiering() []*Definition {
	return []*Definition{
		{Name: RemoteStorage, Type: Bool, Default: "false",
			Doc: "Whether records are uploaded to the object store and then kept on local disks only for local.retention.ms " +
				"and local.retention.bytes. A compacted topic is uploaded as a backup and also stays local."},
		withSynonym("log.local.retention.ms", numbered("local.retention.ms", Long, "-2", asTotal,
			"How long uploaded records of a tiered topic stay on local disks; -2 means the value of retention.ms, and -1 means forever.")),
		withSynonym("log.local.retention.bytes", numbered("local.retention.bytes", Long, "-2", asTotal,
			"How large the local part of a tiered partition may grow, in bytes, before its oldest uploaded segments are "+
				"evicted; -2 means the value of retention.bytes, and -1 means unlimited.")),
		{Name: RemoteCopyDisable, Type: Bool, Default: "false",
			Doc: "Whether uploads of a tiered topic are stopped. Records already in the store stay readable until they " +
				"expire, and newer records stay local."},
		{Name: RemoteDeleteOnDisable, Type: Bool, Default: "false",
			Doc: "Allows switching " + RemoteStorage + " off, which deletes the topic's records in the store."},
	}
}

// own returns the value of a config in a topic's overrides, or the zero value if it is not overridden.
func own(configs map[string]string, name string) (v Parsed) {
	if text, set := Override(configs, name); set {
		v, _ = TopicDefinition(name).parse(text)
	}
	return v
}

// Tiered reports whether a topic's overrides turn tiering on. There is no broker-wide default for this config.
func Tiered(configs map[string]string) bool { return own(configs, RemoteStorage).Bool }

// DeletesOnDisable reports whether a topic's overrides allow switching tiering off.
func DeletesOnDisable(configs map[string]string) bool {
	return own(configs, RemoteDeleteOnDisable).Bool
}

// AcceptsLoss reports whether a topic's overrides allow unclean leader election.
func AcceptsLoss(configs map[string]string) bool {
	return own(configs, "unclean.leader.election.enable").Bool
}

// Compacts reports whether a topic's overrides ask for compaction.
func Compacts(configs map[string]string) bool {
	return slices.Contains(own(configs, "cleanup.policy").List, "compact")
}

// parseTiering fills the tiering fields of t, whose retention and cleanup fields must already be set. Local retention follows the
// total retention by default, and is unlimited for a topic without the delete policy.
func parseTiering(t *Topic, value func(name string) Parsed) {
	t.RemoteStorage = value(RemoteStorage).Bool
	t.RemoteCopyDisabled = value(RemoteCopyDisable).Bool

	t.LocalRetentionAge, t.LocalRetentionBytes = -1, -1
	if t.CleanupDelete {
		t.LocalRetentionAge, t.LocalRetentionBytes = t.RetentionAge, t.RetentionBytes
	}
	if age := value("local.retention.ms").Number; age != asTotal {
		t.LocalRetentionAge = milliseconds(age)
	}
	if bytes := value("local.retention.bytes").Number; bytes != asTotal {
		t.LocalRetentionBytes = bytes
	}
}

// checkTiering checks the overrides of a topic against its retention and the broker's store.
func (r *Resolver) checkTiering(overrides map[string]string) error {
	if !Tiered(overrides) {
		return nil
	}
	if !r.hasStore {
		return &Error{Kind: KindConflict, Name: RemoteStorage,
			Reason: "this broker has no object store: start every broker with " + TierURL}
	}
	for _, name := range []string{"retention.ms", "retention.bytes"} {
		local, total := r.topicValue("local."+name, overrides).Number, r.topicValue(name, overrides).Number
		if total >= 0 && (local > total || local == -1) {
			return &Error{Kind: KindConflict, Name: "local." + name,
				Reason: fmt.Sprintf("%d keeps more than %s, %d: lower it, or set it to -2 to keep the same", local, name, total)}
		}
	}
	return nil
}
