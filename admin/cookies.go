package admin

import (
	"crypto/rand"
	"crypto/sha256"
	"slices"
	"sync"
	"time"

	"millrace/meta/cluster"
)

const (
	cookieLifetime    = 12 * time.Hour
	cookiesPerUserMax = 32 // A further login evicts that user's oldest cookie.
)

// cookies holds the browser logins of this node. The zero value is ready for use.
type cookies struct {
	mu     sync.Mutex
	logins map[[sha256.Size]byte]cookieLogin // by hash, so that neither timing nor a core dump reveals a cookie
}

type cookieLogin struct {
	user    *cluster.User // as of the login
	expires time.Time
}

func (c *cookies) add(user *cluster.User, now time.Time) (value string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.logins == nil {
		c.logins = map[[sha256.Size]byte]cookieLogin{}
	}
	var oldest [sha256.Size]byte
	own := 0
	for key, l := range c.logins {
		if now.After(l.expires) {
			delete(c.logins, key)
		} else if l.user.Name == user.Name {
			own++
			if own == 1 || l.expires.Before(c.logins[oldest].expires) {
				oldest = key
			}
		}
	}
	if own >= cookiesPerUserMax {
		delete(c.logins, oldest)
	}
	value = rand.Text()
	c.logins[sha256.Sum256([]byte(value))] = cookieLogin{user, now.Add(cookieLifetime)}
	return value
}

// user returns the owner of a cookie. ok is false if the cookie has expired, or the user was deleted or has a new password.
func (c *cookies) user(value string, current func(name string) *cluster.User, now time.Time) (name string, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	l, ok := c.logins[sha256.Sum256([]byte(value))]
	if !ok || now.After(l.expires) {
		return "", false
	}
	user := current(l.user.Name)
	return l.user.Name, user != nil && user.Created == l.user.Created && slices.Equal(user.Credentials, l.user.Credentials)
}

func (c *cookies) remove(value string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.logins, sha256.Sum256([]byte(value)))
}
