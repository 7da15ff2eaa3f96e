package auth

import (
	"net/netip"
	"strings"
	"sync"
	"time"
)

const (
	failureCost = 100 * time.Millisecond // ten failures a second
	debtFree    = time.Second            // The first ten failures cause no wait.
	paceWaitMax = 5 * time.Second
	accountsMax = 50_000 // At the limit a random account is evicted.
)

// pacer limits failed logins by address. A user who has logged in from an address gets a separate account there, so a broken
// client behind the same NAT does not lock out the others.
type pacer struct {
	mu     sync.Mutex
	paidAt map[account]time.Time // when the account's failures are paid off
}

type account struct {
	network netip.Prefix
	user    string
}

// turn is an attempt that the pacer has admitted. If it has to wait, it has been charged for a failure in advance.
type turn struct {
	account account
	wait    time.Duration
}

func (p *pacer) admit(host netip.Addr, user string, now time.Time) (t turn, ok bool) {
	network, _ := host.Prefix(min(host.BitLen(), 64)) // one IPv6 host has a whole /64
	p.mu.Lock()
	defer p.mu.Unlock()
	t.account = account{network, user}
	if _, known := p.paidAt[t.account]; !known {
		t.account.user = ""
	}
	if paidAt := p.paidAt[t.account]; paidAt.After(now.Add(debtFree)) {
		t.wait = paidAt.Sub(now) - debtFree
		if t.wait > paceWaitMax {
			return turn{}, false
		}
		p.chargeLocked(t.account, failureCost, now)
	}
	return t, true
}

func (p *pacer) settle(t turn, user string, succeeded bool, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case !succeeded && t.wait == 0:
		p.chargeLocked(t.account, failureCost, now)
	case succeeded && t.wait > 0:
		p.chargeLocked(t.account, -failureCost, now)
	}
	if succeeded {
		p.chargeLocked(account{t.account.network, user}, 0, now)
	}
}

func (p *pacer) chargeLocked(a account, cost time.Duration, now time.Time) {
	if p.paidAt == nil {
		p.paidAt = map[account]time.Time{}
	}
	paidAt, known := p.paidAt[a]
	if !known && len(p.paidAt) >= accountsMax {
		for other := range p.paidAt {
			delete(p.paidAt, other)
			break
		}
	}
	if paidAt.Before(now) {
		paidAt = now
	}
	a.user = strings.Clone(a.user) // Do not retain the message that the name points into.
	p.paidAt[a] = paidAt.Add(cost)
}
