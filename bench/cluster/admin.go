package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"millrace/bench"
	"millrace/bench/peer"
)

const metricUnencrypted = "millrace_replication_unencrypted_bytes_total"

// get returns a page of a millrace node's admin endpoint.
func get(ctx context.Context, n *peer.Process, path string) ([]byte, error) {
	if n.Admin == "" {
		return nil, fmt.Errorf("%s cannot be read, because -set changes the admin endpoint", path)
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.Admin+path, nil)
	if err != nil {
		return nil, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s", request.URL, response.Status)
	}
	return io.ReadAll(io.LimitReader(response.Body, bench.MetricsBytesMax))
}

// metric returns the sum of a metric over all nodes, and over all labels unless name has them.
func (c *cluster) metric(ctx context.Context, name string) (sum float64, err error) {
	for _, n := range c.nodes {
		text, err := get(ctx, n, "/metrics")
		if err != nil {
			return 0, err
		}
		sum += sumOf(string(text), name)
	}
	return sum, nil
}

func sumOf(metrics, name string) (sum float64) {
	for line := range strings.Lines(metrics) {
		if strings.HasPrefix(line, name+" ") || strings.HasPrefix(line, name+"{") {
			value, _ := strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndexByte(line, ' '):]), 64)
			sum += value
		}
	}
	return sum
}

// checkEncryption fails if nodes that the report lists as replicating in plain text have not. They fall back to TLS where they do not
// agree on it.
func (c *cluster) checkEncryption(ctx context.Context) error {
	if !slices.Contains(c.settingsOf(c.system), plainSetting) {
		return nil
	}
	bytes, err := c.metric(ctx, metricUnencrypted)
	if err == nil && bytes == 0 {
		return fmt.Errorf("%s has had no effect: %s is 0", plainSetting, metricUnencrypted)
	}
	return err
}
