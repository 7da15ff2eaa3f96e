package cli

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"millrace/cmd/cli/placement"
)

// percentFlag is a whole number of percent, from 1 to 99.
type percentFlag int

func (p *percentFlag) Type() string     { return "percent" }
func (p *percentFlag) String() string   { return fmt.Sprint(int(*p)) }
func (p percentFlag) fraction() float64 { return float64(p) / 100 }
func (p *percentFlag) Set(text string) error {
	n, err := strconv.Atoi(strings.TrimSuffix(text, "%"))
	if err != nil || n < 1 || n > 99 {
		return fmt.Errorf("%q is not a whole percentage from 1 to 99", text)
	}
	*p = percentFlag(n)
	return nil
}

// addKeepFree adds --keep-free. Its default is the level of the alert MillraceDiskFilling.
func addKeepFree(cmd *cobra.Command, p *percentFlag) {
	*p = 10
	cmd.Flags().Var(p, "keep-free", "the part of each target disk that must stay free, besides the broker's own floor")
}

// room returns the bytes that moves may add to a directory.
func (d *dataDir) room(keepFree percentFlag) int64 {
	return d.SpareBytes - int64(float64(d.totalBytes)*keepFree.fraction())
}

// layout is a planner that also knows data directories. Like that, it plans on top of the moves in progress.
type layout struct {
	*placement.Layout
	pl    *planner
	view  *dirView
	disks []placement.Disk
	dirs  [][]*dataDir // by disk; none for the stand-in of a broker that does not say where a replica is
	disk  map[*dataDir]int
}

// newLayout makes a disk of each directory, or of the open directories of a broker that share a file system. drained, if not
// nil, counts as cordoned. traffic gives Written and Fetched by partition, and may be nil.
func newLayout(pl *planner, view *dirView, keepFree percentFlag, drained *dataDir, traffic map[topicPartition]placement.Usage) *layout {
	l := &layout{pl: pl, view: view, disk: map[*dataDir]int{}}
	for _, d := range view.dirs {
		open := !d.failed && !d.cordoned && d != drained
		i := slices.IndexFunc(l.dirs, func(group []*dataDir) bool {
			return open && l.disks[l.disk[group[0]]].Open && group[0].broker == d.broker && group[0].Device == d.Device
		})
		if i < 0 {
			i = l.addDisk(placement.Disk{Broker: d.broker, Open: open, Failed: d.failed, Capacity: d.room(keepFree), Room: d.room(keepFree)})
		}
		l.disks[i].Capacity += d.heldBytes + d.ReclaimableBytes
		l.disk[d], l.dirs[i] = i, append(l.dirs[i], d)
	}
	usage, unknown := make([]placement.Usage, len(pl.partitions)), map[int32]int{}
	if drained != nil && drained.failed { // A failed directory lists nothing, so it has what its broker's others lack.
		unknown[drained.broker] = l.disk[drained]
	}
	for i, p := range pl.partitions {
		usage[i] = traffic[p.topicPartition]
		for _, id := range pl.Replicas(i) {
			disk, ok := l.locate(p, id)
			if !ok {
				if disk, ok = unknown[id]; !ok {
					disk = l.addDisk(placement.Disk{Broker: id})
					unknown[id] = disk
				}
			}
			usage[i].Disks = append(usage[i].Disks, disk)
		}
	}
	l.Layout = placement.NewLayout(pl.Plan, l.disks, usage)
	return l
}

func (l *layout) addDisk(d placement.Disk) int {
	l.disks, l.dirs = append(l.disks, d), append(l.dirs, nil)
	return len(l.disks) - 1
}

// locate returns the disk that a replica is on or on its way to, and takes what it has yet to copy there from that disk's room.
func (l *layout) locate(p partitionView, broker int32) (disk int, ok bool) {
	r := l.view.replicas[replicaName{p.topicPartition, broker}]
	dir, there := r.dir, r.bytes
	if r.future != nil {
		dir, there = r.future, r.futureBytes
	}
	if dir == nil {
		return 0, false
	}
	if r.future != nil || !slices.Contains(p.ISR, broker) {
		l.disks[l.disk[dir]].Room -= max(l.pl.storage.size(p)-there, 0)
	}
	return l.disk[dir], true
}

// dirMoves returns the planned and the running moves between directories of the chosen partitions, and the directories of
// their new replicas on brokers that have a choice.
func (l *layout) dirMoves(chosen func(partitionView) bool) []dirMove {
	moves := []dirMove{}
	for i, p := range l.pl.partitions {
		if !chosen(p) {
			continue
		}
		for _, id := range l.pl.Replicas(i) {
			r, planned := l.view.replicas[replicaName{p.topicPartition, id}], l.dirs[l.Disk(i, id)]
			m := dirMove{topicPartition: p.topicPartition, Broker: id}
			switch {
			case len(planned) == 0, r.future == nil && slices.Contains(planned, r.dir):
				continue
			case r.dir == nil && (slices.Contains(p.Replicas, id) || len(l.view.of(id)) == 1):
				continue
			case r.dir == nil:
				m.To = planned[i%len(planned)].path
			case slices.Contains(planned, r.future):
				m.From, m.To, m.Bytes = r.dir.path, r.future.path, max(r.bytes-r.futureBytes, 0)
			case slices.Contains(planned, r.dir):
				m.From, m.To = r.dir.path, r.dir.path
			default:
				m.From, m.To, m.Bytes = r.dir.path, planned[i%len(planned)].path, r.bytes
			}
			moves = append(moves, m)
		}
	}
	return moves
}
