package netio

// Writers and replication links run on other goroutines, outside the loop's rounds. A loop that sends to consumers that catch up gives
// way to those, or it would take the CPU from the producers after all.

const (
	// catchUpLeadRounds is how many rounds addCatchUpLead remembers.
	catchUpLeadRounds = 16
	// giveWaysPerRound is how often a loop gives way for a round's worth of the server's input, and the most that it saves up.
	giveWaysPerRound = 64
)

// addCatchUpLead keeps the balance of the output that is not preferred, less its share of the input.
func (l *Loop) addCatchUpLead(bytes int) {
	most := catchUpLeadRounds * int(l.output.waiting.Turn)
	l.catchUpLead = min(max(l.catchUpLead+bytes, -most), most)
}

// spendGiveWay reports whether the server has lately had enough input to justify one more perf.GiveWay. Without producers, that would
// only hand the consumers' time to other processes of a busy host.
func (l *Loop) spendGiveWay() bool {
	round := l.input.waiting.Turn
	read := l.server.metrics.BytesIn.Load()
	next := max(l.gaveWayFor, read-round) + max(round/giveWaysPerRound, 1)
	if next > read {
		return false
	}
	l.gaveWayFor = next
	return true
}
