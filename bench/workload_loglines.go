package bench

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// logLineBytes is the typical size of a log line.
const logLineBytes = 225

// logLines returns JSON access log lines, the same in every run. In large batches they compress 4 to 6 times.
func logLines(count int) [][]byte {
	random := rand.New(rand.NewPCG(3, 4))
	// The lower of two draws makes the first choices the most frequent.
	pick := func(of ...string) string { return of[min(random.IntN(len(of)), random.IntN(len(of)))] }
	at := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	lines := make([][]byte, count)
	for i := range lines {
		at = at.Add(time.Duration(random.IntN(5000)) * time.Microsecond)
		service := pick("checkout", "catalog", "search", "billing")
		lines[i] = fmt.Appendf(nil, `{"n":%d,"time":%q,"level":%q,"service":%q,"host":"%s-%d.eu-west-1",`+
			`"method":%q,"path":"/api/v2/%s/%d",`+
			`"status":%s,"duration_ms":%d,"trace":"%016x","msg":"request done"}`,
			i, at.Format("2006-01-02T15:04:05.000Z"), pick("info", "info", "warn"), service, service,
			random.IntN(4), pick("GET", "POST", "PUT"),
			pick("orders", "items", "carts"), random.IntN(10_000), pick("200", "200", "404"), random.IntN(300), random.Uint64())
	}
	return lines
}
