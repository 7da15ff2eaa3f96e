package membership

import (
	"path/filepath"

	"millrace/node/datadir"
)

// Remembered returns the cluster that a node's data directories belong to and its peer addresses, the node's own included.
// Both are empty if the node has never been a member. The node may be running.
func Remembered(dataDirs []string) (clusterID string, addresses []string, err error) {
	for _, dir := range datadir.Siblings(dataDirs...) {
		if IsMember(dir) {
			r, err := readRecord(filepath.Join(dir, datadir.MemberName))
			return r.ClusterID, distinct(r.Peers, []string{r.Address}), err
		}
	}
	return "", nil, nil
}
