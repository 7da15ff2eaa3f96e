package operations

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	bt "millrace/test/brokertest"
)

// hostile is put wherever a client may choose the text.
const hostile = `</script><img src=x onerror="document.title='owned'">'"&` + "\u202e\x00\x1b[31m"

// pageBroker returns a broker with content for the page: topics, a group, and records with hostile text.
func pageBroker(t *testing.T) (*bt.Broker, bt.Topic) {
	b := bt.Start(t, nil)
	topic := b.CreateTopic(t, "orders", 3, map[string]string{"retention.ms": "3600000"})
	c := bt.Dial(t, b.Addr)
	for i := range 60 {
		batch := bt.BatchOf(fmt.Sprintf(`{"id":%d,"total":12345678901234567890.50,"items":[{"sku":"a-%d","price":1e400},{}],`+
			`"to":"Zoë"}`, i, i))
		batch.Records[0].Key = fmt.Appendf(nil, "order-%d", i)
		c.MustProduce(topic, 0, batch)
	}
	bad := bt.BatchOf(hostile)
	bad.Records[0].Key = []byte(hostile)
	bad.Records[0].Headers = []bt.Header{{Key: hostile, Value: []byte(hostile)}, {Key: "trace", Value: []byte{0xff, 0xfe}}}
	c.MustProduce(topic, 1, bad)
	m := b.NewMember(t, "group "+hostile)
	m.Generation = -1
	m.Commit(8, topic, 10, nil)
	return b, topic
}

// TestPageWithKeys operates the page by keyboard alone, and checks that hostile text is displayed and never executed.
func TestPageWithKeys(t *testing.T) {
	browser := startChromium(t)
	b, topic := pageBroker(t)
	if b.AdminAddr == "" {
		t.Skip("the broker from outside has no page")
	}
	tab := func() { browser.press("Tab", "Tab", 9, "") }
	enter := func() { browser.press("Enter", "Enter", 13, "\r") }
	tabTo := func(what, condition string) {
		t.Helper()
		for range 40 {
			if browser.eval("("+condition+")(document.activeElement)") == "true" {
				return
			}
			tab()
		}
		t.Fatalf("no way to %s by the tab key", what)
	}
	browser.show("http://"+b.AdminAddr+"/", 1280, 1000, "light")
	browser.await("the overview", "document.body?.innerText.includes('Busiest topics')")
	browser.await("the disk's forecast", "/Disk space[^]*(levels off|no forecast yet|full in)/.test(document.body.innerText)")
	tabTo("Topics", "e => e.textContent === 'Topics'")
	enter()
	browser.await("the topics", "document.getElementById('main').innerText.includes('orders')")
	bt.Dial(t, b.Addr).MustProduce(topic, 2, bt.BatchOf("one more"))
	browser.await("the page to see a record more by itself", "document.getElementById('main').innerText.includes('\\t62\\t')")
	tabTo("the topic", "e => e.textContent === 'orders'")
	enter()
	browser.await("the topic", "document.getElementById('main').innerText.includes('Last stable')")
	browser.await("its size", "/replicas take [0-9.]+ kB.*Forecast: /.test(document.getElementById('main').innerText)")
	tabTo("partition 1", "e => e.textContent === '1' && e.tagName === 'A'")
	enter()
	browser.await("the records", "document.querySelector('.records summary')")
	tabTo("the record", "e => e.tagName === 'SUMMARY'")
	enter()
	browser.await("the record's value", "document.querySelector('details[open] pre')?.textContent.includes('<img src=x')")
	browser.await("its headers", "document.querySelector('details[open]').textContent.includes('//4=')")
	tabTo("the search", "e => e.id === 'search'")
	for _, r := range "onerror" {
		browser.press(string(r), "", 0, string(r))
	}
	enter()
	browser.await("what was found", "document.getElementById('main').innerText.includes('1 record found, 1 searched')")
	browser.show("http://"+b.AdminAddr+"/#/groups", 1280, 1000, "light")
	browser.await("the groups", "[...document.querySelectorAll('#main a')].some(e => e.textContent.startsWith('group '))")
	tabTo("the group", "e => e.textContent.startsWith('group ')")
	enter()
	browser.await("the group", "document.getElementById('main').innerText.includes('"+topic.Name+"')")
	const titleAndInjected = "document.title + document.querySelectorAll('main img, main script').length"
	if title := browser.eval(titleAndInjected); !strings.HasSuffix(title, "millrace0") {
		t.Errorf("the title is %q: something was run", title)
	}
	if got := browser.reported(); len(got) > 0 {
		t.Errorf("the browser reports: %s", strings.Join(got, "\n"))
	}
}

// TestPageAsksForToken opens the page of a broker that requires a token. Without the token nothing is shown; with it the user
// stays logged in while the tab is open.
func TestPageAsksForToken(t *testing.T) {
	const token = "a page's secret token"
	browser := startChromium(t)
	b := bt.Start(t, map[string]string{"millrace.admin.token": token})
	if b.AdminAddr == "" {
		t.Skip("the broker from outside has no page")
	}
	say := func(text string) {
		browser.await("the form", "document.getElementById('token') && document.getElementById('token') === document.activeElement")
		for _, r := range text {
			browser.press(string(r), "", 0, string(r))
		}
		browser.press("Enter", "Enter", 13, "\r")
	}
	base := "http://" + b.AdminAddr + "/"
	browser.show(base+"#/topics", 400, 800, "light")
	browser.await("the form's label", "document.querySelector('label')?.textContent.includes('millrace.admin.token')")
	if shown := browser.eval("document.getElementById('main').innerText"); strings.Contains(shown, "Filter") {
		t.Errorf("without the token the page shows %q", shown)
	}
	say("a wrong one, with p in it")
	browser.await("the refusal", "document.getElementById('main').innerText.includes('not the broker')")
	say(token)
	browser.await("the topics", "document.getElementById('main').innerText.includes('0 of 0')")
	browser.show(base+"#/", 400, 800, "light")
	browser.await("the overview", "document.getElementById('main').innerText.includes('Produce latency')")
	if place := browser.eval("location.href + document.cookie + JSON.stringify(localStorage)"); strings.Contains(place, "secret") {
		t.Errorf("the token is in %s", place)
	}
	for _, fault := range browser.reported() {
		if !strings.Contains(fault, "401") { // expected for the requests without the token
			t.Errorf("the browser reports: %s", fault)
		}
	}
}

// TestPageInBrowser views the page in wide and narrow windows, in light and dark mode. If MILLRACE_TEST_SHOTS names a
// directory, the screenshots are kept there.
func TestPageInBrowser(t *testing.T) {
	browser := startChromium(t)
	b, topic := pageBroker(t)
	if b.AdminAddr == "" {
		t.Skip("the broker from outside has no page")
	}
	shots := os.Getenv("MILLRACE_TEST_SHOTS")
	looks := []struct {
		width  int
		scheme string
	}{{1280, "light"}, {390, "dark"}, {1280, "dark"}, {390, "light"}}
	if shots == "" {
		shots, looks = t.TempDir(), looks[:2]
	}
	base := "http://" + b.AdminAddr + "/"
	views := []struct{ name, hash, holds string }{
		{"overview", "#/", "Produce latency"},
		{"topics", "#/topics", topic.Name},
		{"topic", "#/topic?name=" + topic.Name, "Created"},
		{"configs", "#/topic?tab=configs&name=" + topic.Name, "1 hour (3600000)"},
		{"settings", "#/settings", "set at start"},
		{"records", "#/records?topic=" + topic.Name + "&partition=0", "order-59"},
		{"groups", "#/groups", "Empty"},
		{"clients", "#/clients", "127.0.0.1"},
		{"scope", "#/clients", "only the connections to node 1."},
		{"traffic", "#/traffic", "ANONYMOUS"},
		{"node", "#/node", "fetch sessions"},
		{"access", "#/access", "no authorizer"},
		{"quotas", "#/quotas", "There are no quotas"},
	}
	for _, look := range looks {
		for _, v := range views {
			browser.show("about:blank", look.width, 1000, look.scheme)
			browser.show(base+v.hash, look.width, 1000, look.scheme)
			browser.await(v.name,
				fmt.Sprintf("document.getElementById('main')?.innerText.includes(%q) && !document.getElementById('state').textContent",
					v.holds))
			browser.wantFit(v.name)
			browser.shot(filepath.Join(shots, fmt.Sprintf("%s-%d-%s.png", v.name, look.width, look.scheme)))
		}
	}
	if got := browser.reported(); len(got) > 0 {
		t.Errorf("the browser reports: %s", strings.Join(got, "\n"))
	}
}

func TestPageWrapsNeitherMenuNorState(t *testing.T) {
	browser, b := startChromium(t), startWithPage(t, nil)
	b.CreateTopic(t, strings.Repeat("long", 60), 1, nil)
	browser.show("http://"+b.AdminAddr+"/#/topics", 1280, 800, "light")
	browser.sees("healthy")
	browser.eval("document.querySelectorAll('header [hidden]').forEach((e) => e.hidden = false)")

	bt.Want(t, "lines of the menu", browser.eval("new Set([...document.querySelectorAll('header a')].map((a) => a.offsetTop)).size"), "1")
	bt.Want(t, "lines of the state", browser.eval("document.querySelector('[data-label=State] span').getClientRects().length"), "1")
	browser.wantFit("a long name")
}

func TestPageBehindAProxyNeedsNoFinalSlash(t *testing.T) {
	browser, b := startChromium(t), startWithPage(t, nil)
	b.CreateTopic(t, "orders", 1, nil)
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: b.AdminAddr})
	proxy := httptest.NewServer(http.StripPrefix("/tools/kafka", forward))
	defer proxy.Close()

	browser.show(proxy.URL+"/tools/kafka?from=portal#/topics", 1280, 800, "light")
	// The browser refuses to evaluate an expression while it replaces the page, so the wait asks for the address instead.
	bt.Eventually(t, "the final slash", func() bool {
		return strings.Contains(string(browser.call("Page.getFrameTree", nil)), "/tools/kafka/?from=portal")
	})
	browser.sees(`orders\s+healthy`)
}

func TestPageCallsNoFullDiskHealthy(t *testing.T) {
	browser, b := startChromium(t), startWithPage(t, nil)
	topic := b.CreateTopic(t, "orders", 1, nil)
	bt.Dial(t, b.Addr).MustProduce(topic, 0, bt.BatchOf(strings.Repeat("x", 500_000)))
	browser.show("http://"+b.AdminAddr+"/#/topic?name=orders", 1280, 900, "light")
	browser.sees("Its replica takes .*, of which .* are preallocated.* have yet to be compressed")

	full := startWithPage(t, map[string]string{"millrace.disk.free.bytes.min": fmt.Sprint(int64(1) << 50)})
	browser.show("http://"+full.AdminAddr+"/#/node", 1280, 900, "light")
	browser.sees("Disks.*full, refuses records")
}
