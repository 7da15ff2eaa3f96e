package netio

import "time"

// ageList is a list of connections ordered by their last activity, oldest first. All entries share one timeout, so a sweep only
// checks the front. The cost is thus per event and per expiry, not per connection.
type ageList struct{ first, last *ageNode }

// ageNode links a connection into one ageList.
type ageNode struct {
	next, previous *ageNode
	conn           *Conn // nil if the node is not in a list
	at             Instant
}

// touch stamps n with now and moves it to the end of the list, adding it if necessary.
func (l *ageList) touch(n *ageNode, c *Conn, now time.Time) {
	n.at = InstantOf(now)
	if n.conn != nil {
		if n == l.last {
			return
		}
		l.unlink(n)
	}
	n.conn = c
	n.previous, n.next = l.last, nil
	if l.last == nil {
		l.first = n
	} else {
		l.last.next = n
	}
	l.last = n
}

// remove unlinks n. It does nothing if n is not in the list.
func (l *ageList) remove(n *ageNode) {
	if n.conn == nil {
		return
	}
	l.unlink(n)
	n.conn = nil
}

func (l *ageList) unlink(n *ageNode) {
	if n.previous == nil {
		l.first = n.next
	} else {
		n.previous.next = n.next
	}
	if n.next == nil {
		l.last = n.previous
	} else {
		n.next.previous = n.previous
	}
	n.next, n.previous = nil, nil
}

// expired returns the oldest connection if it is at least timeout old. It leaves it in the list, so a sweep must close or touch
// it before asking again.
func (l *ageList) expired(now time.Time, timeout time.Duration) *Conn {
	if l.first == nil || l.first.at.Age(now) < timeout {
		return nil
	}
	return l.first.conn
}

// eachYounger calls f for the connections that are less than age old, youngest first. f must not change the list.
func (l *ageList) eachYounger(now time.Time, age time.Duration, f func(*Conn)) {
	for n := l.last; n != nil && n.at.Age(now) < age; n = n.previous {
		f(n.conn)
	}
}

// countYounger returns how many connections are less than age old.
func (l *ageList) countYounger(now time.Time, age time.Duration) (count int64) {
	l.eachYounger(now, age, func(*Conn) { count++ })
	return count
}
