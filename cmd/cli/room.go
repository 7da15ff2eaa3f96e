package cli

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"millrace/cmd/cli/base"
	"millrace/engine"
	"millrace/meta/placement"
)

// keepFreeDefault is the level of the alert MillraceDiskFilling.
const keepFreeDefault percentFlag = 100 * placement.KeepFree

// ampleBytes is the room of a disk whose size is unknown or does not matter.
const ampleBytes = 1 << 56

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

// addKeepFree adds --keep-free.
func addKeepFree(cmd *cobra.Command, p *percentFlag) {
	*p = keepFreeDefault
	cmd.Flags().Var(p, "keep-free", "the part of each target disk that must stay free, besides millrace.disk.free.bytes.min")
}

// room returns the bytes that moves may add to a directory.
func (d *dataDir) room(keepFree percentFlag) int64 {
	return d.SpareBytes - d.margin(keepFree)
}

// margin returns the bytes that must stay spare. With less than the broker's own bound, a copy would never finish.
func (d *dataDir) margin(keepFree percentFlag) int64 {
	return max(int64(float64(d.totalBytes)*keepFree.fraction()), engine.NearlyFullMargin(d.heldBytes+d.SpareBytes))
}

// roomFlags are the flags of the commands that must find a place for every replica.
type roomFlags struct {
	keepFree   percentFlag // 0 if it is not given
	fewerRacks bool
}

func (f *roomFlags) add(cmd *cobra.Command) {
	cmd.Flags().Var(&f.keepFree, "keep-free",
		"the part of each target disk that must stay free, besides millrace.disk.free.bytes.min (default 10)")
	cmd.Flags().BoolVar(&f.fewerRacks, "allow-fewer-racks", false, "use a rack twice where the other racks have no room")
}

// roomOf returns the bytes that moves may add to a directory. neighbours are all directories on its file system.
func (pl *planner) roomOf(dir *dataDir, neighbours []*dataDir) int64 {
	if pl.byLoad {
		return dir.room(pl.keepFree)
	}
	if dir.totalBytes < 0 {
		return ampleBytes
	}

	usage := placement.Usage{Spare: dir.SpareBytes}
	for _, d := range neighbours {
		usage.Held += d.heldBytes
		usage.Reclaimable += d.ReclaimableBytes
		usage.Evictable += d.evictableBytes
	}
	if pl.keepFree == 0 {
		return usage.Room(usage.Part(placement.KeepFree))
	}
	return usage.Room(dir.margin(pl.keepFree))
}

// missing returns a sentence for each thing that a plan lacks.
func (pl *planner) missing(short placement.Shortage) (lines []string) {
	for _, space := range short.Space {
		var places []string
		for _, disk := range space.Disks {
			d := pl.dirsOf[disk][0]
			place := fmt.Sprintf("%s of node %d", d.path, d.broker)
			if rack := pl.rack(d.broker); rack != "" {
				place += " in rack " + rack
			}
			places = append(places, place)
		}
		lines = append(lines, fmt.Sprintf("the disk with %s lacks %s to take %s",
			strings.Join(places, " and "), base.Size(space.MissingBytes), base.Size(space.SentBytes)))
	}
	return append(lines, short.Budgets...)
}

// roomRemedy is the way out of a lack of disk space.
const roomRemedy = "add a node or a disk, delete records, lower a replication factor, or lower --keep-free"

// refusal returns an error that says what a plan lacks, or nil if it lacks nothing.
func (pl *planner) refusal(short placement.Shortage) error {
	if short.Empty() {
		return nil
	}
	lines := pl.missing(short)
	if len(short.Space) > 0 {
		lines = append(lines, roomRemedy)
	}
	if short.Racks {
		lines = append(lines, "other racks have room, which --allow-fewer-racks would use")
	}
	return errors.New("the replicas do not fit: " + strings.Join(lines, "; "))
}
