package operations

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"millrace/admin"
	"millrace/perf/forecast"
	bt "millrace/test/brokertest"
)

func TestPageSortsTopicsByRatioAndLevel(t *testing.T) {
	browser, b := startChromium(t), startWithPage(t, map[string]string{"log.retention.check.interval.ms": "1000"})
	c := bt.Dial(t, b.Addr)
	brief := b.CreateTopic(t, "brief", 1, map[string]string{"retention.ms": "5000", "segment.ms": "1000", bt.CompressAfter: "-1"})
	endless := b.CreateTopic(t, "endless", 1, map[string]string{"retention.ms": "-1", bt.CompressAfter: "-1"})
	packed := b.CreateTopic(t, "packed", 1, map[string]string{"retention.ms": "60000", "segment.ms": "1000", bt.CompressAfter: "0"})

	// A forecast needs some samples of a steady load.
	for tick, deadline := time.Tick(200*time.Millisecond), time.Now().Add(2*time.Minute); ; <-tick {
		c.MustProduce(brief, 0, bt.BatchOf(rand.Text()))
		c.MustProduce(endless, 0, bt.BatchOf(strings.Repeat(rand.Text(), 1000)))
		c.MustProduce(packed, 0, bt.BatchOf(strings.Repeat(rand.Text(), 1000)))
		var topics admin.List[admin.TopicRow]
		b.AdminJSON(t, "topics", &topics)
		has := func(i int, trend forecast.Trend) bool {
			return topics.Rows[i].Space != nil && topics.Rows[i].Space.Trend == trend
		}
		if has(0, forecast.Levels) && has(1, forecast.Grows) && has(2, forecast.Levels) && topics.Rows[2].Space.Ratio > 2 {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("there is no forecast: %+v %+v %+v", topics.Rows[0].Space, topics.Rows[1].Space, topics.Rows[2].Space)
		}
	}

	wantFirst := func(title, topic, cell string) {
		t.Helper()
		browser.await(topic+" first by "+title, fmt.Sprintf(`document.querySelector('th[aria-sort]')?.innerText === %[1]q &&
			document.querySelector('tbody td')?.innerText === %[2]q &&
			new RegExp(%[3]q).test(document.querySelector('[data-label=%[1]q]').innerText)`, title, topic, cell))
	}
	browser.show("http://"+b.AdminAddr+"/#/topics", 1280, 900, "light")
	wantFirst("Topic", "brief", "brief")
	browser.activate("Ratio at rest")
	wantFirst("Ratio at rest", "packed", `^\d+\.\d×$`)
	browser.activate("Replicas level off at")
	wantFirst("Replicas level off at", "endless", "never")
	browser.call("Page.reload", nil)
	wantFirst("Replicas level off at", "endless", "never")
	browser.sees(`endless.*packed[^\n]*\d [kM]?B\nbrief[^\n]*\d [kM]?B$`)
	browser.wantFit("the topics")
	if dir := os.Getenv("MILLRACE_TEST_SHOTS"); dir != "" {
		browser.shot(filepath.Join(dir, "topics-by-level.png"))
	}
	browser.wantNoFaults()
}
