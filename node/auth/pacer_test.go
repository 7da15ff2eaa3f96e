package auth

import (
	"net/netip"
	"testing"
	"time"
)

var epoch = time.Unix(1_000_000, 0)

// attemptAt runs one attempt through the pacer. It returns its wait, or -1 if it was shed.
func attemptAt(p *pacer, now time.Time, host, user string, succeeds bool) time.Duration {
	turn, ok := p.admit(netip.MustParseAddr(host), user, now)
	if !ok {
		return -1
	}
	p.settle(turn, user, succeeds, now)
	return turn.wait
}

func exhaust(t *testing.T, p *pacer, host, user string) {
	t.Helper()
	for range 100 {
		if attemptAt(p, epoch, host, user, false) < 0 {
			return
		}
	}
	t.Fatalf("a hundred failures of %s at once were all admitted", host)
}

func TestFailuresAreFreeThenDelayedThenShed(t *testing.T) {
	var p pacer
	for n := range 61 {
		equal(t, "wait", attemptAt(&p, epoch, "192.0.2.1", "a", false), time.Duration(max(0, n-10))*100*time.Millisecond)
	}
	equal(t, "beyond 5 s", attemptAt(&p, epoch, "192.0.2.1", "a", false), -1)
	equal(t, "once the debt is paid", attemptAt(&p, epoch.Add(6*time.Second), "192.0.2.1", "a", false), 0)
}

func TestWhoSharesAnAllowance(t *testing.T) {
	f := func(failing, other string, shared bool) {
		t.Helper()
		var p pacer
		exhaust(t, &p, failing, "a")
		equal(t, other+" is shed", attemptAt(&p, epoch, other, "b", true) < 0, shared)
	}
	f("192.0.2.1", "192.0.2.1", true)
	f("192.0.2.1", "192.0.2.2", false)
	f("2001:db8::1", "2001:db8::ffff:2", true)
	f("2001:db8::1", "2001:db8:0:1::1", false)
}

func TestKnownUserIsNotLockedOutByItsNeighbours(t *testing.T) {
	var p pacer
	attemptAt(&p, epoch, "192.0.2.1", "known", true)
	exhaust(t, &p, "192.0.2.1", "broken")
	equal(t, "beside another's failures", attemptAt(&p, epoch, "192.0.2.1", "known", true), 0)
	exhaust(t, &p, "192.0.2.1", "known")
}

func TestSuccessAfterAWaitIsRefunded(t *testing.T) {
	var p pacer
	for range 20 {
		attemptAt(&p, epoch, "192.0.2.1", "broken", false)
	}
	for _, user := range []string{"a", "b", "c"} {
		equal(t, "wait of "+user, attemptAt(&p, epoch, "192.0.2.1", user, true), time.Second)
	}
}

func TestAccountsAreBounded(t *testing.T) {
	var p pacer
	for n, host := 0, netip.MustParseAddr("10.0.0.0"); n < accountsMax+100; n, host = n+1, host.Next() {
		attemptAt(&p, epoch, host.String(), "a", false)
	}
	equal(t, "accounts", len(p.paidAt), accountsMax)
}
