// Package sys turns a broker's counters into the $SYS/broker figures that mosquitto's users know. It is pure.
package sys

import (
	"math"
	"strconv"
	"time"
)

// Sample is what a node has counted.
type Sample struct {
	Version string
	Uptime  time.Duration

	Connected, Subscriptions int64
	// Only the coordinator knows these; Sessions is 0 elsewhere.
	Sessions, OfflineSessions, Retained int64

	Totals [totalCount]int64
}

// The totals since the start, as indexes of Sample.Totals.
const (
	BytesReceived = iota
	BytesSent
	PacketsReceived
	PublishReceived
	PublishSent
	PublishDropped
	totalCount
)

// Figure is one message.
type Figure struct{ Name, Value string }

const prefix = "$SYS/broker/"

var (
	totalNames = [totalCount]struct{ total, load string }{
		BytesReceived:   {"bytes/received", "bytes/received"},
		BytesSent:       {"bytes/sent", "bytes/sent"},
		PacketsReceived: {"messages/received", "messages/received"},
		PublishReceived: {"publish/messages/received", "publish/received"},
		PublishSent:     {"publish/messages/sent", "publish/sent"},
		PublishDropped:  {"publish/messages/dropped", "publish/dropped"},
	}
	windowMinutes = [...]int{1, 5, 15}
)

// Meter keeps the moving averages. The zero value begins at the broker's start.
type Meter struct {
	last Sample
	load [totalCount][len(windowMinutes)]float64 // per minute
}

// Observe takes a sample. The intervals need not be equal.
func (m *Meter) Observe(s Sample) {
	minutes := (s.Uptime - m.last.Uptime).Minutes()
	if minutes <= 0 {
		return
	}
	for i, total := range s.Totals {
		rate := float64(total-m.last.Totals[i]) / minutes
		for w, window := range windowMinutes {
			m.load[i][w] = rate + (m.load[i][w]-rate)*math.Exp(-minutes/float64(window))
		}
	}
	m.last = s
}

// Figures returns those of the last sample, always the same names in the same order. An unknown value is empty.
func (m *Meter) Figures() (figures []Figure) {
	s := &m.last
	add := func(name, value string) { figures = append(figures, Figure{prefix + name, value}) }
	number := func(n int64) string { return strconv.FormatInt(n, 10) }
	ofCoordinator := func(n int64) string {
		if s.Sessions == 0 {
			return ""
		}
		return number(n)
	}
	add("version", "millrace version "+s.Version)
	add("uptime", number(int64(s.Uptime.Seconds()))+" seconds")
	add("clients/connected", number(s.Connected))
	add("clients/disconnected", ofCoordinator(s.OfflineSessions))
	add("clients/total", ofCoordinator(s.Sessions))
	add("subscriptions/count", number(s.Subscriptions))
	add("retained messages/count", ofCoordinator(s.Retained))
	for i, names := range totalNames {
		add(names.total, number(s.Totals[i]))
		for w, window := range windowMinutes {
			add("load/"+names.load+"/"+strconv.Itoa(window)+"min", strconv.FormatFloat(m.load[i][w], 'f', 2, 64))
		}
	}
	return figures
}
