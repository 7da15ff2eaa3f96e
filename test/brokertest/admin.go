package brokertest

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
)

// AskAdmin sends a request to the admin endpoint and returns status and body.
func (b *Broker) AskAdmin(t *testing.T, method, target string, headers ...string) (int, string) {
	t.Helper()
	if b.AdminAddr == "" {
		t.Skip("the external broker has no admin endpoint")
	}
	req, err := http.NewRequest(method, "http://"+b.AdminAddr+target, nil)
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
		if headers[i] == "Host" {
			req.Host = headers[i+1]
		}
	}
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	raw, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(raw)
}

// AdminJSON gets a path below /api/ and decodes the response into v. parameters are pairs of name and value.
func (b *Broker) AdminJSON(t *testing.T, path string, v any, parameters ...string) {
	t.Helper()
	query := url.Values{}
	for i := 0; i < len(parameters); i += 2 {
		query.Set(parameters[i], parameters[i+1])
	}
	code, body := b.AskAdmin(t, "GET", "/api/"+path+"?"+query.Encode())
	if code != http.StatusOK {
		t.Fatalf("%s %v: %d %s", path, parameters, code, body)
	}
	if err := json.Unmarshal([]byte(body), v); err != nil {
		t.Fatalf("%s: %v in %s", path, err, body)
	}
}

// Metrics returns the broker's metrics page, or "" for an external broker.
func (b *Broker) Metrics(t testing.TB) string {
	t.Helper()
	return b.adminPage(t, "/metrics")
}

// MemStat collects garbage and returns a field of runtime.MemStats. Unlike a scrape, that allocates nothing for each partition.
func (b *Broker) MemStat(t testing.TB, field string) (value float64) {
	t.Helper()
	_, figure, _ := strings.Cut(b.adminPage(t, "/debug/pprof/heap?gc=1&debug=1"), "\n# "+field+" = ")
	if _, err := fmt.Sscan(figure, &value); err != nil {
		t.Fatal(field, err)
	}
	return value
}

func (b *Broker) adminPage(t testing.TB, path string) string {
	t.Helper()
	if b.AdminAddr == "" {
		return ""
	}
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Get("http://" + b.AdminAddr + path)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	raw, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(raw)
}

// Metric returns the value of one metric without labels, or 0 for an external broker.
func (b *Broker) Metric(t testing.TB, name string) (value float64) {
	t.Helper()
	for line := range strings.Lines(b.Metrics(t)) {
		if rest, ok := strings.CutPrefix(line, name+" "); ok {
			if _, err := fmt.Sscan(rest, &value); err != nil {
				t.Fatal(err)
			}
			return value
		}
	}
	if b.AdminAddr != "" {
		t.Fatalf("no metric %s", name)
	}
	return 0
}

// Goroutines returns the number of goroutines in the broker, or 0 for an external broker.
func (b *Broker) Goroutines(t *testing.T) int {
	t.Helper()
	if b.AdminAddr == "" {
		return 0
	}
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Get("http://" + b.AdminAddr + "/debug/pprof/goroutine?debug=1")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	raw, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	var n int
	if _, err := fmt.Sscanf(string(raw), "goroutine profile: total %d", &n); err != nil {
		t.Fatalf("%v: %.100s", err, raw)
	}
	return n
}
