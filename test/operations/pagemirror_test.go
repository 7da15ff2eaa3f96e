package operations

import (
	"os/exec"
	"testing"

	bt "millrace/test/brokertest"
)

func TestPageShowsMirror(t *testing.T) {
	browser, source, b := startChromium(t), bt.Start(t, nil), bt.Start(t, map[string]string{"millrace.admin.write": "true"})
	topic := source.NewTopic(t, 1, nil)
	bt.Dial(t, source.Addr).MustProduce(topic, 0, bt.LogBatch(bt.None, 0))
	binary, _ := bt.Binary() // cannot fail: the binary has just run
	if out, err := exec.Command(binary, "mirror", "start", source.Addr, "--admin", b.AdminAddr).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	browser.show("http://"+b.AdminAddr+"/#/mirror", 1280, 800, "light")
	browser.await("the copy",
		`document.querySelector('td[data-label="Copied"]')?.innerText === "100" && !document.getElementById("mirror").hidden`)
	browser.await("the summary", `document.body.innerText.includes("100 % copied, lag 0")`)
	source.Kill(t)
	browser.await("the fault", `[...document.querySelectorAll("p.bad")].some((p) => p.innerText.includes("1 of 1 partitions are held up"))`)
	if faults := browser.reported(); len(faults) > 0 {
		t.Error(faults)
	}
}
