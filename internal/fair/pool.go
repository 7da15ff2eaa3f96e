// Package fair keeps one user from taking all of a fixed number of entries, and one client from taking all turns. It is pure.
package fair

// reserveParts is the divisor of Pool.Max that each user can have even when others have taken the rest.
const reserveParts = 10

// Pool counts entries by user. A single user may take all Max of them, so the limit means what it says. Others then still get a
// tenth each, up to twice Max in total. It is not safe for concurrent use.
type Pool struct {
	Max int

	held  map[string]int
	total int
}

// Fits reports whether a user may have n more entries.
func (p *Pool) Fits(user string, n int) bool {
	return p.total+n <= p.Max || p.total+n <= 2*p.Max && p.held[user]+n <= p.Max/reserveParts
}

// Take adds n entries if they fit, and reports whether they did.
func (p *Pool) Take(user string, n int) bool {
	fits := p.Fits(user, n)
	if fits {
		p.Add(user, n)
	}
	return fits
}

// Add adds entries whatever the limit, or gives them back if n is negative.
func (p *Pool) Add(user string, n int) {
	if p.held == nil {
		p.held = map[string]int{}
	}
	p.total += n
	if p.held[user] += n; p.held[user] == 0 {
		delete(p.held, user)
	}
}

// Total returns the entries of all users.
func (p *Pool) Total() int { return p.total }
