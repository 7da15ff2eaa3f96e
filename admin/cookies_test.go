package admin

import (
	"testing"
	"time"

	"millrace/meta/cluster"
)

func TestCookiesExpireAndAreBoundedByUser(t *testing.T) {
	var c cookies
	now, user := time.Now(), func(name string) *cluster.User { return &cluster.User{Name: name} }
	valid := func(value string, after time.Duration) bool {
		_, ok := c.user(value, user, now.Add(after))
		return ok
	}
	bob, first := c.add(user("bob"), now), c.add(user("alice"), now)
	for range cookiesPerUserMax {
		c.add(user("alice"), now.Add(time.Second))
	}
	if valid(first, 0) || !valid(bob, cookieLifetime) || valid(bob, cookieLifetime+1) || valid("", 0) {
		t.Error("only a user's oldest and expired cookies must end")
	}
	c.add(user("bob"), now.Add(2*cookieLifetime))
	if len(c.logins) != 1 {
		t.Errorf("%d logins are kept", len(c.logins))
	}
}
