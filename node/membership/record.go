package membership

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"reflect"
	"slices"

	"millrace/internal/sys"
	"millrace/meta"
	"millrace/node/datadir"
)

const recordVersion = 1

// record is the on-disk information that a node needs to find its cluster after a restart.
type record struct {
	Version   int      `json:"version"`
	ClusterID string   `json:"cluster_id"`
	NodeID    int32    `json:"node_id"`
	Address   string   `json:"address"`
	Listen    string   `json:"listen"`
	Peers     []string `json:"peers"`
}

// IsMember reports whether a data directory has run in a cluster.
func IsMember(dataDir string) bool {
	_, err := sys.Stat(filepath.Join(dataDir, datadir.MemberName))
	return err == nil
}

// RecordedNodeID returns the id with which some data directories have run in a cluster, if they have.
func RecordedNodeID(dataDirs []string) (id int32, recorded bool) {
	for _, dir := range dataDirs {
		if r, err := readRecord(filepath.Join(dir, datadir.MemberName)); err == nil && r.Version != 0 {
			return r.NodeID, true
		}
	}
	return 0, false
}

func (a *Agent) dataDir() string { return filepath.Dir(a.options.Meta.Dir) }

func (a *Agent) recordPath() string { return filepath.Join(a.dataDir(), datadir.MemberName) }

// readRecord returns the zero record if there is no file.
func readRecord(path string) (r record, err error) {
	b, err := sys.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	if err == nil {
		err = json.Unmarshal(b, &r)
	}
	if err == nil && r.Version != recordVersion {
		err = fmt.Errorf("version %d is unknown", r.Version)
	}
	if err != nil {
		return r, fmt.Errorf("read %s: %w; remove the file and start with --cluster, which writes it again", path, err)
	}
	return r, nil
}

// remember writes the record if it has changed, or if the last write failed.
func (a *Agent) remember() error {
	peers := addresses(a.Meta.Members())
	if len(peers) == 0 {
		for _, r := range a.firstSurvey {
			peers = append(peers, addresses(r.Members)...)
		}
		peers = append(peers, a.record.Peers...)
	}
	peers = slices.DeleteFunc(distinct(peers), func(address string) bool { return address == a.self.Address })
	now := record{recordVersion, a.Meta.ClusterID(), a.self.NodeID, a.self.Address, a.listen, peers}
	if !reflect.DeepEqual(now, a.record) || a.unsaved {
		err := datadir.WriteJSON(a.recordPath(), now)
		a.record, a.unsaved = now, err != nil
		if err != nil {
			return err
		}
	}
	if a.options.OnRecord != nil {
		a.options.OnRecord()
	}
	return nil
}

func addresses(members []meta.Member) (list []string) {
	for _, m := range members {
		list = append(list, m.Address)
	}
	return list
}

// distinct returns the sorted union of the lists, without empty addresses.
func distinct(lists ...[]string) []string {
	all := slices.DeleteFunc(slices.Concat(lists...), func(s string) bool { return s == "" })
	slices.Sort(all)
	return slices.Compact(all)
}
