package kafka

import (
	"time"

	"millrace/kafka/errcode"
)

// ShareAcknowledge, key 79, versions 1 and 2 (KIP-932; from v2 KIP-1222's renewals).
// Acknowledgements take effect at once, and are answered when they are as durable as a Produce with acks=all.

// shareWriteTimeout is how long a request waits for its acknowledgements to be written. The write continues after a timeout.
const shareWriteTimeout = 5 * time.Second

// shareAcknowledge starts a ShareAcknowledge request.
func (l *loop) shareAcknowledge(e *exchange) { l.startShare(e, false) }

// acknowledge applies the acknowledgements of each partition.
func (l *loop) acknowledge(f *shareRequest) {
	for i := range f.slots {
		s := &f.slots[i]
		if !s.acknowledges || s.ackCode != errcode.None {
			continue
		}
		s.written, s.ackCode, s.ackMessage = f.find(&l.lookup, s)
		if s.written != nil {
			var err error
			s.ticket, err = s.written.Acknowledge(f.session.Member, f.acks[s.acks.from:s.acks.to], l.shareWriter())
			s.ackCode, s.ackMessage = shareError(err)
		}
	}
}

// durable reports whether all acknowledgements of f have a final result. With giveUp, those that are still being written time
// out.
func (f *shareRequest) durable(giveUp bool) bool {
	for i := range f.slots {
		s := &f.slots[i]
		if s.ticket == 0 {
			continue
		}
		switch stored, err := s.written.Durable(s.ticket); {
		case stored || err != nil:
			s.ackCode, s.ackMessage = shareError(err)
		case giveUp:
			s.ackCode = errcode.RequestTimedOut
			s.ackMessage = "the acknowledgements are not stored yet, so the records may be delivered again"
		default:
			return false
		}
		s.ticket = 0
	}
	return true
}
