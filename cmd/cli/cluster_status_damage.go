package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
	"millrace/kafka/adminapi"
	"millrace/node/datadir"
	"millrace/node/repair"
	"millrace/perf/diagnosis"
)

// damageShownMax limits the lines of advice about the damage of one directory.
const damageShownMax = 5

// addDirectories asks the nodes that are up about their scrubbers and their damage.
func addDirectories(ctx context.Context, s *remote.Session, nodes []nodeStatus) {
	requests, reports := map[int32]*kmsg.DescribeLogDirsRequest{}, map[int32][]repair.Report{}
	answered, cordoned := map[int32]bool{}, map[int32]bool{}
	for _, n := range nodes {
		if n.State == "up" {
			requests[n.ID] = &kmsg.DescribeLogDirsRequest{Topics: []kmsg.DescribeLogDirsRequestTopic{}}
			requests[n.ID].UnknownTags.Set(adminapi.DamageTag, nil)
		}
	}
	remote.RequestEach(ctx, s, requests, func(id int32, resp kmsg.Response, err error) {
		if dirs, _ := resp.(*kmsg.DescribeLogDirsResponse); err == nil {
			answered[id] = dirs.ErrorCode == 0
			cordoned[id] = answered[id] && !slices.ContainsFunc(dirs.Dirs, func(d kmsg.DescribeLogDirsResponseDir) bool { return !d.IsCordoned })
			dirs.UnknownTags.Each(func(tag uint32, text []byte) {
				var list []repair.Report
				if tag == adminapi.DamageTag && json.Unmarshal(text, &list) == nil { // Another implementation may use this tag.
					reports[id] = list
				}
			})
		}
	})
	for i := range nodes {
		n := &nodes[i]
		n.Directories, n.describesDirs = reports[n.ID], answered[n.ID]
		_, responded := answered[n.ID]
		n.silentOnDirs = n.State == "up" && !responded
		n.cordoned = cordoned[n.ID]
	}
}

// damageOf describes the first damage of a directory, and sums up the rest.
func damageOf(r repair.Report) (all []diagnosis.Damage) {
	shown := min(len(r.Damage), damageShownMax)
	for _, d := range r.Damage[:shown] {
		all = append(all, diagnosis.Damage{Text: d.Advice(), Lost: d.Lost()})
	}

	if rest := r.Damage[shown:]; len(rest) > 0 {
		repairable := slices.ContainsFunc(rest, func(d repair.Finding) bool { return !d.Lost() })
		all = append(all, diagnosis.Damage{Text: "there is more damage in " + r.Dir + ", which --json lists", Lost: !repairable})
	}
	return all
}

// adviseOnDirectories names what the data directories need from the operator.
func (c *clusterStatus) adviseOnDirectories() {
	for _, n := range c.Nodes {
		for _, r := range n.Directories {
			if r.Held {
				c.notice("Node %d: retention and compaction are stopped. Check the topics' configs, then remove %s.",
					n.ID, escape.Text(filepath.Join(r.Dir, datadir.HoldName)))
			}
			if r.NearlyFull && !r.Full && c.Reassigning > 0 {
				c.notice("Node %d: %s.", n.ID, nearlyFullAdvice(r.Dir))
			}
			if r.SetAsideBytes > 0 {
				c.notice("Node %d has %s set aside in %s.", n.ID, base.Size(r.SetAsideBytes), escape.Text(r.Dir))
			}
			for _, dir := range r.Foreign[:min(len(r.Foreign), damageShownMax)] {
				c.notice("Node %d: %s may have records that no topic serves. Save what you need and delete it.", n.ID, escape.Text(dir))
			}
			for _, k := range r.Kept[:min(len(r.Kept), damageShownMax)] {
				c.notice("Node %d: %s.", n.ID, escape.Text(k.Advice()))
			}
			for _, table := range r.Scrub.DamagedTables {
				c.notice("Node %d: %s.", n.ID, escape.Text(tableAdvice(r.Dir, table)))
			}
			// The cluster stays healthy: only a restart ends these, and a replica that lacks records is not in sync.
			for _, finding := range r.AtStart {
				c.notice("Node %d: when %s was opened, %s. Unless a power failure explains that, check the disk. "+
					"Partitions with one replica may have lost their newest records.", n.ID, escape.Text(r.Dir), escape.Text(finding))
			}
			if r.Scrub.PeriodSeconds > 0 && r.Scrub.AgeSeconds > r.Scrub.PeriodSeconds {
				c.notice("Node %d: the scrubber of %s is behind. If the disk stays this busy, raise millrace.scrub.period.ms.", n.ID, escape.Text(r.Dir))
			}
		}
	}
}

// tableAdvice names a damaged table and the way out, which needs a restart. So it leaves the cluster healthy.
func tableAdvice(dir, table string) string {
	store := filepath.Dir(table)
	then := "start it, which rebuilds the index"
	if store == datadir.StateName {
		then = "run `millrace inspect --repair --dry-run=false --data-dir " + dir + "`, and start it"
	}
	return fmt.Sprintf("%s is damaged; while the other nodes are healthy, stop this one, move %s away, %s",
		filepath.Join(dir, table), filepath.Join(dir, store), then)
}

// scrubSummary sums up all directories, or returns "" if no node reports.
func (c *clusterStatus) scrubSummary() string {
	var dirs, off, unverified, running int
	var age, progress float64
	var found, repaired int64
	for _, n := range c.Nodes {
		for _, r := range n.Directories {
			dirs, found, repaired = dirs+1, found+r.Found, repaired+r.Repaired
			if r.Scrub.PeriodSeconds == 0 {
				off++
			} else if r.Scrub.Passes == 0 {
				unverified++
			}
			if age = max(age, r.Scrub.AgeSeconds); r.Scrub.Running {
				running, progress = running+1, progress+r.Scrub.Progress
			}
		}
	}
	text := fmt.Sprintf("all records verified within %v", (time.Duration(age)+1)*time.Second)
	switch {
	case dirs == 0:
		return ""
	case off > 0:
		text = fmt.Sprintf("off in %d of %d directories", off, dirs)
	case unverified > 0:
		text = fmt.Sprintf("no complete pass yet in %d of %d directories", unverified, dirs)
	case c.Offline > 0:
		text += ", except in offline partitions"
	}
	if running > 0 {
		text += fmt.Sprintf(", %d at work and %.0f%% done", running, 100*progress/float64(running))
	}
	return fmt.Sprintf("%s; damage since the nodes started: %d found, %d repaired", text, found, repaired)
}

func nearlyFullAdvice(dir string) string {
	return escape.Text(dir) + " is nearly full, so copies to it wait: add space, or run `millrace cluster balance --cancel`"
}
