package needs

import (
	"cmp"
	"slices"
)

// The names of the resources.
const (
	Disk    = "disk"
	Volume  = "volume"
	Network = "network"
	Cores   = "cores"
)

// Resources is what a node has. 0 is unknown. Rates are in bytes a second, and that of the network holds for each direction.
type Resources struct {
	DiskBytes float64 `json:"disk_bytes,omitempty"`
	Volume    float64 `json:"volume_bytes_per_second,omitempty"`
	Network   float64 `json:"network_bytes_per_second,omitempty"`
	Cores     float64 `json:"cores,omitempty"`
}

// Use is the fraction of a resource that the load takes.
type Use struct {
	Resource string  `json:"resource"`
	Fraction float64 `json:"fraction"`
	NodeLost float64 `json:"fraction_node_lost,omitempty"`
}

type amount struct {
	resource string
	value    float64
}

func (r Resources) amounts() []amount {
	return []amount{{Disk, r.DiskBytes}, {Volume, r.Volume}, {Network, r.Network}, {Cores, r.Cores}}
}

// Unknown returns the names of the resources that are not known.
func (r Resources) Unknown() (names []string) {
	for _, a := range r.amounts() {
		if a.value == 0 {
			names = append(names, a.resource)
		}
	}
	return names
}

func (n Node) amounts() []amount {
	return Resources{DiskBytes: n.DiskBytes, Volume: n.Volume, Network: max(n.NetworkIn, n.NetworkOut), Cores: n.Cores}.amounts()
}

// uses ranks the known resources by their use with a node lost, since a cluster must be planned for that.
func (r Resources) uses(node Node, lost *Node) (all []Use) {
	for i, has := range r.amounts() {
		if has.value == 0 {
			continue
		}
		u := Use{Resource: has.resource, Fraction: node.amounts()[i].value / has.value}
		if lost != nil {
			u.NodeLost = lost.amounts()[i].value / has.value
		}
		all = append(all, u)
	}
	slices.SortStableFunc(all, func(a, b Use) int { return cmp.Compare(max(b.Fraction, b.NodeLost), max(a.Fraction, a.NodeLost)) })
	return all
}
