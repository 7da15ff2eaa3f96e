//go:build sim

package scenario

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio/disktest"
)

// Setting what DescribeConfigs shows changes nothing. meta/config tests that for drawn configs; these are the ways of clients.

// described returns the values of a resource's configs.
func (e *exact) described(kind kmsg.ConfigResourceType, name string) map[string]string {
	values := map[string]string{}
	for _, c := range e.conn.DescribeConfigs(kind, name, nil).Configs {
		if c.Value != nil {
			values[c.Name] = *c.Value
		}
	}
	return values
}

func TestCloneOfATopicKeepsAcksAllThroughAPowerCut(t *testing.T) {
	atTheDefaults(t, 1, func(e *exact) {
		e.troubled = true
		e.begin()
		configs := e.described(kmsg.ConfigResourceTypeTopic, e.newTopic(1).Name)
		clone := e.node.NewTopic(e.T, 1, configs)
		e.sees("the configs of the clone", fmt.Sprint(configs), e.described(kmsg.ConfigResourceTypeTopic, clone.Name))

		e.fill(clone, 0, 5, 10)
		e.node.CutPower(disktest.CrashDrop)
		e.begin()
		e.sees("its records after a power cut", "5", e.conn.LogEnd(clone, 0))
	})
}

func TestClusterDescribesTheReplicasThatNewTopicsGet(t *testing.T) {
	atTheDefaults(t, 3, func(e *exact) {
		e.begin()
		settings := e.described(kmsg.ConfigResourceTypeBroker, fmt.Sprint(e.node.ID))
		e.sees("the factor and the minimum", "3 2", settings["default.replication.factor"], settings["min.insync.replicas"])
	})
}
