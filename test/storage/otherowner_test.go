package storage

import (
	"os"
	"path/filepath"
	"testing"

	bt "millrace/test/brokertest"
)

// withoutOwnersRights runs a command of root without the capabilities by which root counts as the owner of every file.
var withoutOwnersRights = []string{"setpriv", "--bounding-set=-fowner,-chown", "--inh-caps=-fowner,-chown"}

// mountForAnotherOwner returns a directory whose new files belong to another user, as on NFS that squashes users.
func mountForAnotherOwner(t *testing.T) string {
	if os.Geteuid() != 0 {
		t.Skip("needs the right to mount")
	}
	dir := t.TempDir()
	serveFUSE(t, dir, "bindfs", "-f", "--force-user=65534", t.TempDir(), dir)
	return dir
}

func TestRecordsAreStoredWhereNewFilesGetAnotherOwner(t *testing.T) {
	t.Parallel()
	dir := mountForAnotherOwner(t)
	n := bt.NewCluster(t, 1).Nodes[0]
	n.List = ""
	n.PeerAddr = ""
	n.DataDir = filepath.Join(dir, "data")
	n.Wrapper = withoutOwnersRights
	n.Restart(t)
	topic := n.NewTopic(t, 1, nil)
	bt.Dial(t, n.Addr).MustProduce(topic, 0, bt.BatchOf("a"))

	n.Stop(t)
	n.Restart(t)
	bt.Want(t, "records", len(bt.Dial(t, n.Addr).Records(topic, 0, 0)), 1)
	segments, _ := filepath.Glob(filepath.Join(n.DataDir, "*-0", "*.msg"))
	bt.Want(t, "segments", len(segments), 1)
}
