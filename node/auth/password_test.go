package auth

import (
	"context"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"millrace/access/scram"
	"millrace/meta/config"
)

func TestOnlyTheRightPasswordLogsIn(t *testing.T) {
	f := newFixture(t, config.Access{})
	f.login("alice", "right", ErrCredentials) // there are no users yet
	f.setPassword("alice", scram.SHA256, "right")
	for range 2 { // by key derivation, then by the cached hash
		f.login("alice", "wrong", ErrCredentials)
		f.login("alice", "", ErrCredentials)
		f.login("bob", "right", ErrCredentials)
		equal(t, "user", f.login("alice", "right", nil).User(), "alice")
	}
	equal(t, "logins", f.Metrics.Logins.Load(), 2)
	equal(t, "failures", f.Metrics.LoginsFailed.Load(), 7)
	equal(t, "pending", f.Metrics.LoginsPending.Load(), 0)
}

func TestPasswordSetLastReplacesTheCachedOne(t *testing.T) {
	f := newFixture(t, config.Access{})
	f.setPassword("alice", scram.SHA256, "old")
	f.login("alice", "old", nil)
	f.setPassword("alice", scram.SHA512, "new")
	_, kept := f.verified.Load("alice")
	equal(t, "the old hash is kept", kept, false)
	f.login("alice", "old", ErrCredentials)
	f.login("alice", "new", nil)
}

// HMAC pads its key with NULs, so both passwords fit the credential. Caching the padded one would lock out the real one.
func TestPaddedPasswordDoesNotDisplaceTheRealOne(t *testing.T) {
	f := newFixture(t, config.Access{})
	f.setPassword("alice", scram.SHA256, "right")
	f.login("alice", "right\x00", nil)
	f.login("alice", "right", nil)
}

func TestLoginSeesAPasswordThatAnotherNodeAcknowledged(t *testing.T) {
	f := newFixture(t, config.Access{})
	f.catchUp = func() { f.setPassword("alice", scram.SHA256, "right") }
	f.login("alice", "right", nil)
}

func TestAuditLogNamesOnlyUsersThatExist(t *testing.T) {
	f := newFixture(t, config.Access{})
	f.setPassword("alice", scram.SHA256, "sesame")
	f.login("alice", "wrong", ErrCredentials)
	f.login("sesame", "alice", ErrCredentials) // the fields are swapped
	f.wantLogged(`msg="login failed"`, 2)
	f.wantLogged("principal=User:alice address=192.0.2.1 listener=L", 1)
	f.wantLogged("sesame", 0)
}

func TestOnlyFailuresAreDelayed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // the clock is simulated
		f := newFixture(t, config.Access{FailureDelay: time.Second})
		f.setPassword("alice", scram.SHA256, "right")
		takes := func(user, password string, want error) time.Duration {
			began := time.Now()
			f.login(user, password, want)
			return time.Since(began)
		}
		equal(t, "wrong password", takes("alice", "wrong", ErrCredentials), time.Second)
		equal(t, "unknown user", takes("bob", "right", ErrCredentials), time.Second)
		equal(t, "right password", takes("alice", "right", nil), 0)
	})
}

func TestShedLoginIsBusyWhateverItsPassword(t *testing.T) {
	f := newFixture(t, config.Access{})
	f.setPassword("alice", scram.SHA256, "right")

	f.Metrics.LoginsPending.Store(pendingMax)
	f.login("alice", "right", ErrBusy)
	f.Metrics.LoginsPending.Store(0)

	gone, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := f.LoginPassword(gone, f.listener, "alice", "right")
	equal(t, "after the client has left", err, ErrBusy)

	f.pacer.chargeLocked(account{network: netip.PrefixFrom(f.listener.Host, 32)}, time.Hour, time.Now())
	f.login("alice", "right", ErrBusy)

	equal(t, "shed", f.Metrics.LoginsShed.Load(), 3)
	equal(t, "failures", f.Metrics.LoginsFailed.Load(), 0)
	equal(t, "derivations that still hold a place", len(f.derivations), 0)
}
