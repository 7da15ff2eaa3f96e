package cluster

import (
	"fmt"
	"maps"
	"slices"

	"millrace/meta/config"
)

// Below LevelInherited, a mirror stores the defaults of the source's brokers as a topic's own configs, and nothing records which
// those are. A tool that manages the topic removes them. So the first change of such a topic's configs after its promotion lets it
// inherit all the copied values that keep more than the defaults here. That change also clears TopicMirror.Copied, so it happens once.

// Pinned returns the sorted names of the topic's own configs that may be defaults of a mirror's source, and without which
// it could lose records.
func (t *Topic) Pinned(settings *config.Resolver) (names []string) {
	if t.Mirror == nil || t.Mirroring() || len(t.Mirror.Copied) == 0 || slices.ContainsFunc(t.Mirror.Copied, config.IsInherited) {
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
// return a new map.
func (i *Image) Reconfigure(
	t *Topic, settings *config.Resolver, change func(current map[string]string) (map[string]string, error),
) (map[string]string, error) {
	current, pinned := maps.Clone(t.Configs), t.Pinned(settings)
	tooLow := i.Require(LevelInherited, "keeping it as a default")
	if tooLow == nil {
		for _, name := range pinned {
			current[config.Inherited(name)] = current[name]
		}
	}
	next, err := change(current)
	if err != nil {
		return nil, err
	}
	for _, name := range pinned {
		// KeepCompressed affects only new records, and refuses none.
		if _, kept := next[name]; !kept && tooLow != nil && name != config.KeepCompressed {
			return nil, &config.Error{Kind: config.KindConflict, Name: name, Reason: fmt.Sprintf(
				"%s may be a default of the mirror's source, and the default here would delete or refuse records; %v, "+
					"or set the value that you want", current[name], tooLow)}
		}
	}
	if settings.RetentionBytes(next) < settings.RetentionBytes(current) {
		delete(next, config.RetentionBytesMin)
	}
	return next, nil
}

// forgetCopied ends what Pinned says of a topic whose configs change. changed must be a private copy.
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
		if _, after := configs[name]; after && !before {
			return name
		}
	}
	return ""
}
