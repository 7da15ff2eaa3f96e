package forecast

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"
)

// Holding is the bytes of a node's replicas whose other replicas are on the same nodes.
type Holding struct {
	Others []int32 `json:"others"`
	Bytes  int64   `json:"bytes"`
}

// holdings leaves out what no other node could be given: partitions with one replica. It also leaves out what a new replica need not
// keep, because the object store has it.
func holdings(disks []DiskState) (all []Holding) {
	at := map[string]int{}
	var key []byte
	for _, d := range disks {
		for _, s := range d.Sets {
			for i := range s.Replicas {
				r := &s.Replicas[i]
				if len(r.Others) == 0 || s.Policy.Evicts {
					continue
				}

				key = key[:0]
				for _, id := range r.Others {
					key = binary.AppendVarint(key, int64(id))
				}
				if _, known := at[string(key)]; !known {
					at[string(key)] = len(all)
					all = append(all, Holding{Others: r.Others})
				}
				all[at[string(key)]].Bytes += r.DiskBytes
			}
		}
	}
	return all
}

// Loss says whether the other nodes could take over the replicas of one node at their present sizes, and keep a tenth of each disk
// free. It ignores racks, and that a replica cannot be divided.
type Loss struct {
	Node         int32 `json:"node_id"`
	Bytes        int64 `json:"bytes"`         // To be copied.
	MissingBytes int64 `json:"missing_bytes"` // The part of Bytes for which the nodes that could take it lack the room.
	// Placeless is set if some partition is on all other nodes already. PlacelessBytes is the part of Bytes in such partitions.
	Placeless      bool  `json:"placeless"`
	PlacelessBytes int64 `json:"placeless_bytes"`
}

func losses(reports map[int32]*Report) (all []Loss) {
	nodes := slices.Sorted(maps.Keys(reports))
	if len(nodes) < 2 {
		return nil
	}
	rooms := map[int32]float64{}
	for id, r := range reports {
		for _, d := range r.Disks {
			if !d.Cordoned {
				rooms[id] += max(float64(d.FreeBytes)-keepFree*float64(d.FreeBytes+d.DiskBytes), 0)
			}
		}
	}

	for _, id := range nodes {
		others := slices.DeleteFunc(slices.Clone(nodes), func(other int32) bool { return other == id })
		all = append(all, lossOf(id, reports[id].Holdings, others, maps.Clone(rooms)))
	}
	return all
}

// lossOf places the holdings with the fewest choices first, and spreads each in proportion to the room that is left.
func lossOf(node int32, holdings []Holding, others []int32, rooms map[int32]float64) Loss {
	loss := Loss{Node: node}
	for _, h := range slices.SortedStableFunc(slices.Values(holdings), func(a, b Holding) int {
		return cmp.Compare(len(b.Others), len(a.Others))
	}) {
		loss.Bytes += h.Bytes
		targets := slices.DeleteFunc(slices.Clone(others), func(id int32) bool { return slices.Contains(h.Others, id) })
		if len(targets) == 0 {
			loss.Placeless = true
			loss.PlacelessBytes += h.Bytes
			continue
		}

		var room float64
		for _, id := range targets {
			room += rooms[id]
		}
		placed := min(float64(h.Bytes), room)
		loss.MissingBytes += h.Bytes - int64(placed)
		for _, id := range targets {
			rooms[id] -= placed * rooms[id] / max(room, 1)
		}
	}
	return loss
}
