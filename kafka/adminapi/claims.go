package adminapi

import (
	"millrace/access/acl"
	"millrace/meta/config"
	"millrace/node/auth"
)

const claimDenied = "changing " + config.MQTTTopics + " redirects other users' MQTT messages, and needs ALTER on the cluster"

// mayClaim reports whether a config change leaves the MQTT topics that a topic claims unchanged, or the client may change them.
func mayClaim(by *auth.Session, current, next map[string]string) bool {
	return current[config.MQTTTopics] == next[config.MQTTTopics] || by.Authorize(acl.Alter, acl.Cluster, acl.ClusterName)
}
