package cluster

import (
	"maps"
	"slices"

	"millrace/meta/config"
)

// Below LevelInherited, a mirror stored the defaults of the source's brokers as a topic's own configs, and nothing records which
// those are. A tool that manages the topic removes them. So the first change of such a topic's configs after its promotion lets it
// inherit all the copied values that keep more than the defaults here. That change also clears TopicMirror.Copied, so it happens once.

// Pinned returns the sorted names of the topic's own configs that may be defaults of a mirror's source, and without which
// it could lose records.
func (t *Topic) Pinned(settings *config.Resolver) (names []string) {
	promoted := t.Mirror != nil && !t.Mirroring()
	if !promoted || len(t.Mirror.Copied) == 0 {
		return nil
	}
	if slices.ContainsFunc(t.Mirror.Copied, config.IsInherited) { // The mirror has stored the source's defaults as such.
		return nil
	}

	for _, name := range append(config.SourceDefaults(), config.KeepCompressed) {
		if value, set := t.Configs[name]; set && settings.KeepsMore(name, value) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// Reconfigure returns the configs that a topic has after a client's change. change must not modify its argument, and must
// return a new map. It stores nothing. Pinned configs become inherited values first, so that they survive their removal.
func (t *Topic) Reconfigure(
	settings *config.Resolver, change func(current map[string]string) (map[string]string, error),
) (map[string]string, error) {
	current := maps.Clone(t.Configs)
	for _, name := range t.Pinned(settings) {
		current[config.Inherited(name)] = current[name]
	}

	next, err := change(current)
	if err != nil {
		return nil, err
	}

	// A client that lowers retention.bytes also gives up the higher limit that a promotion has set.
	if settings.RetentionBytes(next) < settings.RetentionBytes(current) {
		delete(next, config.RetentionBytesMin)
	}
	return next, nil
}

// forgetCopied clears the list of copied configs of a promoted topic whose configs change, so that Pinned returns none from then
// on. changed must be a private copy.
func (t *transaction) forgetCopied(changed *Topic) {
	if t.next.Level >= LevelInherited && changed.Mirror != nil && !changed.Mirroring() {
		changed.Mirror = new(*changed.Mirror)
		changed.Mirror.Copied = nil
	}
}

// shadowsCopied returns the name of a config that a mirror topic inherits and that configs sets anew, or "" if there is none.
func (t *Topic) shadowsCopied(configs map[string]string) string {
	for _, stored := range t.Mirror.Copied {
		name, _ := config.CutInherited(stored)
		_, before := t.Configs[name]
		_, after := configs[name]
		if after && !before {
			return name
		}
	}
	return ""
}
