package operations

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	bt "millrace/test/brokertest"
)

// chromium is a headless browser that is driven through a pair of pipes: JSON messages that end in a zero byte.
type chromium struct {
	t       *testing.T
	to      *os.File
	session string

	mu      sync.Mutex
	last    int
	waiting map[int]chan json.RawMessage
	faults  []string // reported by the page or the browser
}

// startChromium starts a browser with one page, or skips the test if no browser is installed.
func startChromium(t *testing.T) *chromium {
	t.Helper()
	bt.Long(t)
	binary, err := exec.LookPath("chromium")
	if err != nil {
		t.Skip("there is no chromium: apt-get install chromium")
	}
	inRead, inWrite, err1 := os.Pipe()
	outRead, outWrite, err2 := os.Pipe()
	if err1 != nil || err2 != nil {
		t.Fatal(err1, err2)
	}
	cmd := exec.Command(binary, "--headless=new", "--no-sandbox", "--disable-gpu",
		"--disable-dev-shm-usage", "--no-first-run", "--hide-scrollbars",
		"--disable-background-networking", "--disable-component-update", "--disable-sync",
		"--remote-debugging-pipe", "--user-data-dir="+t.TempDir(), "about:blank")
	cmd.ExtraFiles = []*os.File{inRead, outWrite}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	inRead.Close()
	outWrite.Close()
	c := &chromium{t: t, to: inWrite, waiting: map[int]chan json.RawMessage{}}
	var ended sync.WaitGroup
	ended.Go(func() { c.listen(outRead) })
	t.Cleanup(func() {
		c.call("Browser.close", nil)
		cmd.Wait()
		inWrite.Close()
		ended.Wait()
		outRead.Close()
	})
	var target struct{ TargetID string }
	c.into(c.call("Target.createTarget", map[string]any{"url": "about:blank"}), &target)
	var attached struct{ SessionID string }
	c.into(c.call("Target.attachToTarget", map[string]any{"targetId": target.TargetID, "flatten": true}), &attached)
	c.session = attached.SessionID
	for _, domain := range []string{"Page", "Runtime", "Log"} {
		c.call(domain+".enable", nil)
	}
	// A hidden page does not refresh itself.
	c.call("Emulation.setFocusEmulationEnabled", map[string]any{"enabled": true})
	return c
}

func (c *chromium) listen(from *os.File) {
	r := bufio.NewReader(from)
	for {
		raw, err := r.ReadBytes(0)
		if err != nil {
			return
		}
		var m struct {
			ID     int
			Method string
			Error  json.RawMessage
			Result json.RawMessage
			Params json.RawMessage
		}
		if json.Unmarshal(raw[:len(raw)-1], &m) != nil {
			continue
		}
		c.mu.Lock()
		switch {
		case m.ID != 0:
			if m.Error != nil {
				c.faults = append(c.faults, string(m.Error))
			}
			c.waiting[m.ID] <- m.Result
			delete(c.waiting, m.ID)
		case m.Method == "Runtime.exceptionThrown", m.Method == "Log.entryAdded", m.Method == "Runtime.consoleAPICalled":
			c.faults = append(c.faults, string(m.Params))
		}
		c.mu.Unlock()
	}
}

func (c *chromium) call(method string, params any) json.RawMessage {
	c.t.Helper()
	answer := make(chan json.RawMessage, 1)
	c.mu.Lock()
	c.last++
	id := c.last
	c.waiting[id] = answer
	c.mu.Unlock()
	message := map[string]any{"id": id, "method": method}
	if params != nil {
		message["params"] = params
	}
	if c.session != "" && !strings.HasPrefix(method, "Browser.") {
		message["sessionId"] = c.session
	}
	raw, err := json.Marshal(message)
	if err == nil {
		_, err = c.to.Write(append(raw, 0))
	}
	if err != nil {
		c.t.Fatalf("%s: %v", method, err)
	}
	select {
	case result := <-answer:
		return result
	case <-time.After(bt.Patience):
		c.t.Fatalf("the browser does not answer %s", method)
		return nil
	}
}

func (c *chromium) into(raw json.RawMessage, v any) {
	c.t.Helper()
	if err := json.Unmarshal(raw, v); err != nil {
		c.t.Fatalf("%s: %v", raw, err)
	}
}

// eval evaluates an expression in the page and returns the result as text.
func (c *chromium) eval(expression string) string {
	c.t.Helper()
	var got struct {
		Result struct {
			Value       any
			Description string
		}
		ExceptionDetails json.RawMessage
	}
	c.into(c.call("Runtime.evaluate", map[string]any{"expression": "String(" + expression + ")", "awaitPromise": true}), &got)
	if got.ExceptionDetails != nil {
		c.t.Fatalf("%s: %s", expression, got.ExceptionDetails)
	}
	text, _ := got.Result.Value.(string)
	return text
}

func (c *chromium) resize(width, height int) {
	c.t.Helper()
	c.call("Emulation.setDeviceMetricsOverride", map[string]any{
		"width":             width,
		"height":            height,
		"deviceScaleFactor": 1,
		"mobile":            width < 600,
	})
}

// show sets the window size and the colour scheme, and opens a URL.
func (c *chromium) show(url string, width, height int, scheme string) {
	c.t.Helper()
	c.resize(width, height)
	c.call("Emulation.setEmulatedMedia", map[string]any{"features": []map[string]string{{"name": "prefers-color-scheme", "value": scheme}}})
	c.call("Page.navigate", map[string]any{"url": url})
}

// await waits until an expression in the page holds.
func (c *chromium) await(what, expression string) {
	c.t.Helper()
	deadline := time.Now().Add(bt.Patience)
	// The poll leaves the CPU to the page.
	for poll := time.Tick(10 * time.Millisecond); c.eval("Boolean("+expression+")") != "true"; <-poll {
		if time.Now().After(deadline) {
			c.t.Fatalf("not within %v: %s\n%s\n%v", bt.Patience, what, c.eval("document.body.innerText"), c.reported())
		}
	}
}

// press types a key.
func (c *chromium) press(key, code string, number int, text string) {
	c.t.Helper()
	for _, kind := range []string{"keyDown", "keyUp"} {
		event := map[string]any{"type": kind, "key": key, "code": code, "windowsVirtualKeyCode": number}
		if kind == "keyDown" && text != "" {
			event["text"] = text
		}
		c.call("Input.dispatchKeyEvent", event)
	}
}

// shot writes a screenshot to a PNG file.
func (c *chromium) shot(file string) {
	c.t.Helper()
	var got struct{ Data string }
	c.into(c.call("Page.captureScreenshot", map[string]any{"format": "png"}), &got)
	raw, err := base64.StdEncoding.DecodeString(got.Data)
	if err == nil {
		err = os.WriteFile(file, raw, 0o644)
	}
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *chromium) reported() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.faults
}

// sees waits until the page's text matches a JavaScript regular expression.
func (c *chromium) sees(pattern string) {
	c.t.Helper()
	c.await(pattern, fmt.Sprintf("new RegExp(%q, 's').test(document.body?.innerText)", pattern))
}

// focus waits for a visible control whose label begins with name, and focuses it.
func (c *chromium) focus(selector, name string) {
	c.t.Helper()
	c.await("the control "+name, fmt.Sprintf(`[...document.querySelectorAll('main :is(%s)')]
		.filter((e) => e.checkVisibility() && (e.ariaLabel ?? (e.labels?.[0] ?? e).textContent).startsWith(%q))
		.some((e) => (e.focus(), e === document.activeElement))`, selector, name))
}

// fill types text over the content of the field with a label.
func (c *chromium) fill(label, text string) {
	c.t.Helper()
	c.focus("input, textarea", label)
	c.eval("document.activeElement.select()")
	c.press("Backspace", "Backspace", 8, "")
	c.call("Input.insertText", map[string]any{"text": text})
}

// choose sets the value of a field that takes no typed text, such as a list or a time.
func (c *chromium) choose(id, value string) {
	c.t.Helper()
	c.await("the field "+id, fmt.Sprintf("document.getElementById(%q)?.checkVisibility()", id))
	c.eval(fmt.Sprintf(`((e) => {
		e.value = %q;
		for (const kind of ['input', 'change']) e.dispatchEvent(new Event(kind, {bubbles: true}));
	})(document.getElementById(%q))`, value, id))
}

// activate presses Enter on the button, link or summary with a label.
func (c *chromium) activate(label string) {
	c.t.Helper()
	c.focus("button, a, summary", label)
	c.press("Enter", "Enter", 13, "\r")
}

// wantNoFaults fails if the browser has reported anything but responses with these HTTP statuses.
func (c *chromium) wantNoFaults(statuses ...int) {
	c.t.Helper()
	for _, fault := range c.reported() {
		if !slices.ContainsFunc(statuses, func(status int) bool { return strings.Contains(fault, fmt.Sprint("status of ", status)) }) {
			c.t.Errorf("the browser reports: %s", fault)
		}
	}
}

// wantFit fails if the page, or one of its tables, must be scrolled sideways.
func (c *chromium) wantFit(what string) {
	c.t.Helper()
	if c.eval("[...document.querySelectorAll('html, .table')].some((e) => e.scrollWidth > e.clientWidth)") != "false" {
		c.t.Errorf("%s is wider than the window of %s pixels", what, c.eval("document.documentElement.clientWidth"))
	}
}

// downloads returns a function that presses a button, and takes the file that the page saves.
func (c *chromium) downloads() func(button, name string) []byte {
	dir := c.t.TempDir()
	c.call("Browser.setDownloadBehavior", map[string]any{"behavior": "allow", "downloadPath": dir})
	return func(button, name string) (content []byte) {
		c.t.Helper()
		c.activate(button)
		path := filepath.Join(dir, name)
		bt.Eventually(c.t, "the file "+name, func() bool {
			content, _ = os.ReadFile(path) // The browser gives a file its name when it is complete.
			return len(content) > 0
		})
		os.Remove(path) // The next one would get another name.
		return content
	}
}
