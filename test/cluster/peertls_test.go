package cluster

import (
	"path/filepath"
	"testing"

	"millrace/netio/peer"
	"millrace/test/brokertest"
)

func clusterWithSecret(t *testing.T) operated {
	t.Parallel()
	secret := filepath.Join(t.TempDir(), "secret")
	o := operated{t, brokertest.NewCluster(t, 3, "millrace.cluster.secret.file="+secret)}
	o.is("secret", peer.WriteSecret(secret), nil)
	o.Start(t)
	return o
}

func TestNewClusterReplicatesOnlyOverTLS(t *testing.T) {
	o := clusterWithSecret(t)
	topic := o.NewTopic(t, map[string]string{"min.insync.replicas": "3"}, []int32{1, 2, 3})
	o.fill(topic, 5, 500_000)
	for _, n := range o.Nodes {
		o.is("unencrypted bytes", o.unencrypted(n), 0.0)
	}
}
