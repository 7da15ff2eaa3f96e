package cli

import (
	"fmt"
	"slices"
	"strings"

	"millrace/cmd/cli/base"
	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/node"
)

// untieredShownMax limits the topics that untieredWarning names.
const untieredShownMax = 10

// isInternal reports whether a topic is one whose contents a restore takes from the cluster state, so that it needs no tiering.
func isInternal(name string, id model.TopicID) bool {
	return node.IsInternal(&cluster.Topic{Name: name, ID: id})
}

// untieredWarning names the topics that a restore brings back empty. If there are many, it refers to list for the rest.
func untieredWarning(topics []string, list string) string {
	shown := slices.Sorted(slices.Values(topics))[:min(len(topics), untieredShownMax)]
	names := strings.Join(shown, ", ")
	if more := len(topics) - len(shown); more > 0 {
		names += fmt.Sprintf(" and %d more, which %s lists", more, list)
	}
	return fmt.Sprintf("%s without %s would come back empty from a restore: %s",
		base.Count(int64(len(topics)), "topic"), config.RemoteStorage, names)
}
