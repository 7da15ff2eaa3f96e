package operations

import (
	"testing"

	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

func TestPageShowsTiers(t *testing.T) {
	browser, bucket := startChromium(t), objstoretest.NewS3(t)
	b := bt.Start(t, bucket.SettingsMap("millrace.tier.upload.interval.ms=50"))
	topic := b.NewTopic(t, 1, map[string]string{"remote.storage.enable": "true"})
	bt.Dial(t, b.Addr).MustProduce(topic, 0, bt.LogBatch(bt.None, 0))
	browser.show("http://"+b.AdminAddr+"/#/topic?name="+topic.Name, 1280, 800, "light")
	browser.await("the tiered end", `document.querySelector('td[data-label="Tiered end"]')?.innerText === "100"`)
	bucket.SetFault(objstoretest.Down())
	bt.Dial(t, b.Addr).MustProduce(topic, 0, bt.LogBatch(bt.None, 100))
	browser.await("the backlog", `document.querySelector('td[data-label="To upload"]').innerText.endsWith("kB")`)
	browser.await("the failure", `document.body.innerText.includes("the store is unavailable")`)
	if faults := browser.reported(); len(faults) > 0 {
		t.Error(faults)
	}
}
