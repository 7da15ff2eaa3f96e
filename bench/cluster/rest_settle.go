package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/bench/sample"
	"millrace/internal/sleep"
)

// This file has topics compressed, and watches the disk until that is done.

const (
	ageConfig = "millrace.compress.after.ms"

	watchEvery = 250 * time.Millisecond
	// A directory has settled once its size has stayed within noiseBytes for stillTime. One that has not shrunk gets patienceTime,
	// since compression may not have begun.
	noiseBytes   = 64 << 10
	stillTime    = 3 * time.Second
	patienceTime = 20 * time.Second
)

func (c *cluster) dataDir(node int32) string { return filepath.Join(c.dir, fmt.Sprint(node), "data") }

// diskBytes returns the space that the paths and all below them take, as du counts it. That includes what is preallocated.
func diskBytes(paths ...string) int64 {
	space, _ := sizesOf(paths...)
	return space
}

func sizesOf(paths ...string) (space, length int64) {
	const blockBytes = 512
	for _, root := range paths {
		_ = filepath.WalkDir(root, func(path string, _ fs.DirEntry, _ error) error {
			var stat syscall.Stat_t
			if syscall.Lstat(path, &stat) == nil { // The broker goes on creating and removing files.
				space += stat.Blocks * blockBytes
				length += stat.Size
			}
			return nil
		})
	}
	return space, length
}

func shrunk(before, after int64) bool { return after < before-before/20 }

// configure sets a config of a topic or a group.
func (c *cluster) configure(ctx context.Context, kind kmsg.ConfigResourceType, name, key, value string) error {
	r, err := ask[*kmsg.IncrementalAlterConfigsResponse](ctx, c.node(1).Address, &kmsg.IncrementalAlterConfigsRequest{
		Resources: []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kind, ResourceName: name,
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}}}}})
	if err != nil || len(r.Resources) == 0 {
		return errors.Join(err, errIncomplete)
	}
	if err := kerr.ErrorForCode(r.Resources[0].ErrorCode); err != nil {
		return fmt.Errorf("set %s=%s for %s: %w", key, value, name, err)
	}
	return nil
}

// setAge sets a topic's ageConfig if the broker knows it, and reports whether the topic is now compressed. A negative age is never.
func (c *cluster) setAge(ctx context.Context, h *sample.History, age time.Duration) (bool, error) {
	r, err := ask[*kmsg.DescribeConfigsResponse](ctx, c.node(1).Address, &kmsg.DescribeConfigsRequest{Version: 1,
		Resources: []kmsg.DescribeConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: h.Topic, ConfigNames: []string{ageConfig}}}})
	if err != nil || len(r.Resources) == 0 {
		return false, errors.Join(err, errIncomplete)
	}
	if len(r.Resources[0].Configs) == 0 {
		if !isKafka(c.system) {
			c.table.note(c.system + " does not know " + ageConfig)
		}
		return false, kerr.ErrorForCode(r.Resources[0].ErrorCode)
	}

	value := "-1"
	if age >= 0 {
		value = strconv.FormatInt(age.Milliseconds(), 10)
	}
	return age >= 0, c.configure(ctx, kmsg.ConfigResourceTypeTopic, h.Topic, ageConfig, value)
}

// compress has the topics compressed, if the system can, and waits until the first node's directory has settled.
func (s *study) compress(ctx context.Context, c *cluster, row string, histories ...*sample.History) error {
	began := time.Now()
	plain := diskBytes(c.dataDir(1))
	before, _ := c.cpuTime() // A node that has died fails the wait.

	var records int64
	for _, h := range histories {
		if on, err := c.setAge(ctx, h, s.age); err != nil || !on {
			return err
		}
		records += h.Total()
	}
	last, err := c.watchDisk(ctx, 1, stillTime, func(size int64) bool { return shrunk(plain, size) || time.Since(began) > patienceTime })
	if err != nil {
		return err
	}
	if !shrunk(plain, diskBytes(c.dataDir(1))) {
		c.table.note(fmt.Sprintf("%s: the directory of %s has not shrunk within %v", row, c.system, patienceTime))
	}

	after, err := c.cpuTime()
	c.report("compressing, s: for "+row, last.Sub(began).Seconds())
	c.report("compressing, CPU in us a record: for "+row, (after-before).Seconds()*1e6/float64(records))
	return err
}

// watchDisk waits until a node's directory has stayed for some time at a size that mayEnd accepts. It returns the time of the last change.
func (c *cluster) watchDisk(ctx context.Context, node int32, stay time.Duration, mayEnd func(int64) bool) (changed time.Time, err error) {
	var still int64
	err = c.await(ctx, func() error {
		sleep.For(ctx, watchEvery)
		size := diskBytes(c.dataDir(node))
		if changed.IsZero() || max(size-still, still-size) > noiseBytes {
			still = size
			changed = time.Now()
		}
		if time.Since(changed) < stay || !mayEnd(size) {
			return errors.New("the data directory has not settled")
		}
		return nil
	})
	return changed, err
}

// restart empties millrace's cache of decoded chunks, and ends the mappings that would keep its files in the page cache. Kafka has
// neither, and would lose its compiled code.
func (c *cluster) restart(ctx context.Context, histories []*sample.History) error {
	if isKafka(c.system) {
		return nil
	}
	for _, n := range c.nodes {
		n.Stop()
	}
	if err := c.launch(ctx); err != nil {
		return err
	}
	for _, h := range histories {
		if err := c.await(ctx, func() error { return c.served(ctx, 1, h.Topic) }); err != nil {
			return err
		}
	}
	c.settle(ctx)
	return nil
}
