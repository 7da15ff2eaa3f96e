// Package sys turns a broker's counters into the $SYS/broker figures that mosquitto's users know. It is pure.
package sys

import (
	"math"
	"strconv"
	"time"
)

// Sample is a snapshot of a node's counters.
type Sample struct {
	Version string
	Uptime  time.Duration

	Connected, ConnectedMax, Sockets, Subscriptions int64
	// Only the coordinator knows these; Sessions is 0 elsewhere.
	Sessions, OfflineSessions, Retained, SharedGroups int64

	Totals Totals
}

// Totals are counts since the broker started.
type Totals [totalCount]int64

// The indexes of Totals.
const (
	BytesReceived = iota
	BytesSent
	PacketsReceived
	PacketsSent
	PublishReceived
	PublishSent
	PublishDropped
	PayloadReceived
	PayloadSent
	Connections // Connections that were accepted with CONNACK.
	SocketsOpened
	totalCount
)

// Figure is one $SYS message: a topic name and its payload.
type Figure struct{ Name, Value string }

const prefix = "$SYS/broker/"

var (
	totalNames = [totalCount]struct{ total, load string }{
		BytesReceived:   {"bytes/received", "bytes/received"},
		BytesSent:       {"bytes/sent", "bytes/sent"},
		PacketsReceived: {"messages/received", "messages/received"},
		PacketsSent:     {"messages/sent", "messages/sent"},
		PublishReceived: {"publish/messages/received", "publish/received"},
		PublishSent:     {"publish/messages/sent", "publish/sent"},
		PublishDropped:  {"publish/messages/dropped", "publish/dropped"},
		PayloadReceived: {total: "publish/bytes/received"},
		PayloadSent:     {total: "publish/bytes/sent"},
		Connections:     {load: "connections"},
		SocketsOpened:   {load: "sockets"},
	}
	windowMinutes = [...]int{1, 5, 15}
)

// Meter keeps the moving averages of the totals. The zero value stands for the moment the broker started.
type Meter struct {
	last Sample
	load [totalCount][len(windowMinutes)]float64 // per minute
}

// Observe adds a sample. The intervals between samples need not be equal.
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

// Figures returns the figures of the last sample, always with the same names in the same order. An unknown value is empty.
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
	add("clients/active", number(s.Connected))
	add("clients/inactive", ofCoordinator(s.OfflineSessions))
	add("clients/maximum", number(s.ConnectedMax))
	add("clients/total", ofCoordinator(s.Sessions))
	add("connections/socket/count", number(s.Sockets))
	add("subscriptions/count", number(s.Subscriptions))
	add("shared_subscriptions/count", ofCoordinator(s.SharedGroups))
	add("retained messages/count", ofCoordinator(s.Retained))
	for i, names := range totalNames {
		if names.total != "" {
			add(names.total, number(s.Totals[i]))
		}
		if names.load == "" {
			continue
		}
		for w, window := range windowMinutes {
			add("load/"+names.load+"/"+strconv.Itoa(window)+"min", strconv.FormatFloat(m.load[i][w], 'f', 2, 64))
		}
	}
	return figures
}
