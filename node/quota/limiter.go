// Package quota measures what clients do against their quotas, and says for how long each of them has to wait, as Apache
// Kafka does: rates over the last windows, and a bucket of tokens for changes of topics.
package quota

import (
	"sync"
	"sync/atomic"
	"time"

	"millrace/meta/cluster"
)

const (
	// metersMax bounds the clients that are measured apart. Those beyond it that one quota makes a client each are measured
	// together.
	metersMax = 10_000
	// meterIdle is how long a client is remembered that does nothing; where there are metersMax, only as long as it makes a
	// difference. It is looked for such no more often than meterSweep, or meterSweepFull.
	meterIdle      = time.Hour
	meterSweep     = time.Minute
	meterSweepFull = time.Second
	// waitMax bounds how long a client has to wait.
	waitMax = time.Hour
)

// Windows say how something is measured: over so many windows of so long, of which the last is under way.
type Windows struct {
	Number int
	Length time.Duration
}

// Options configure a Limiter.
type Options struct {
	Rates     Windows
	Mutations Windows
	Now       func() time.Time
}

// Limiter knows the quotas in force and what clients have used of them. It is safe for concurrent use.
type Limiter struct {
	o       Options
	started time.Time
	rules   atomic.Pointer[rules] // nil: there are none

	mu     sync.Mutex
	meters map[meterKey]*meter
	swept  time.Duration
}

// rules are quotas of users and client ids. They are immutable; whoever looked something up does so again when they are others.
type rules struct {
	of map[cluster.QuotaEntity]cluster.Quotas
}

// meterKey is what is measured together. The client is empty where a quota is shared by all clients of a user.
type meterKey struct {
	quota  cluster.QuotaKey
	rule   cluster.QuotaEntity
	user   string // empty where a quota is shared by all users
	client string
}

// New returns a limiter of no quotas.
func New(o Options) *Limiter {
	return &Limiter{o: o, started: o.Now(), meters: make(map[meterKey]*meter)}
}

func (k *Limiter) now() time.Duration { return k.o.Now().Sub(k.started) }

// Set puts the quotas of an image in force. What clients have used stays.
func (k *Limiter) Set(image *cluster.Image) {
	of := make(map[cluster.QuotaEntity]cluster.Quotas)
	for _, e := range image.QuotaEntities() {
		if e[cluster.QuotaIP].Match == cluster.QuotaAny {
			of[e] = image.Quotas(e)
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(of) == 0 {
		k.rules.Store(nil)
		clear(k.meters)
		return
	}
	k.rules.Store(&rules{of})
}

// Any reports whether there are quotas at all.
func (k *Limiter) Any() bool { return k.rules.Load() != nil }

// Client is a user's client id with what is measured of it. It is safe for concurrent use; nil is a client without quotas.
type Client struct {
	user, id string
	rules    *rules
	meters   [cluster.ConnectionCreationRate]*meter // by quota; nil: there is none
}

// Client returns the client of a user and an id. was is what it returned before, perhaps for another id: as long as nothing changed it
// is returned again, at the cost of an atomic load. It returns nil while there are no quotas at all.
func (k *Limiter) Client(was *Client, user string, id []byte) *Client {
	r := k.rules.Load()
	if r == nil {
		return nil
	}
	id = id[:min(len(id), cluster.QuotaNameBytesMax)]
	if was != nil && was.rules == r && was.user == user && was.id == string(id) {
		return was
	}
	return k.client(user, string(id))
}

func (k *Limiter) client(user, id string) *Client {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.sweep()
	c := &Client{user: user, id: id, rules: k.rules.Load()}
	if c.rules == nil {
		return nil
	}
	for key := range c.meters {
		c.meters[key] = k.meter(c.rules, cluster.QuotaKey(key), user, id)
	}
	return c
}

// sweep forgets who did nothing for long.
func (k *Limiter) sweep() {
	now, every, full := k.now(), meterSweep, len(k.meters) >= metersMax
	if full {
		every = meterSweepFull
	}
	if now-k.swept < every {
		return
	}
	k.swept = now
	before := len(k.meters)
	for key, m := range k.meters {
		if m.idle(now, full) {
			delete(k.meters, key)
		}
	}
	if r := k.rules.Load(); r != nil && len(k.meters) < before {
		k.rules.Store(&rules{r.of}) // nobody goes on with what was forgotten
	}
}

func (k *Limiter) meter(r *rules, quota cluster.QuotaKey, user, id string) *meter {
	rule, limit := r.find(quota, user, id)
	if limit == 0 {
		return nil
	}
	key := meterKey{quota: quota, rule: rule}
	if rule[cluster.QuotaUser].Match != cluster.QuotaAny {
		key.user = user
	}
	if rule[cluster.QuotaClientID].Match != cluster.QuotaAny {
		key.client = id
	}
	if k.meters[key] == nil && len(k.meters) >= metersMax {
		key.user, key.client = "", ""
	}
	m := k.meters[key]
	if m == nil {
		windows := k.o.Rates
		if quota == cluster.ControllerMutationRate {
			windows = k.o.Mutations
		}
		m = newMeter(k.now, windows, limit)
		k.meters[key] = m
	}
	m.setLimit(limit)
	return m
}

// find returns the quota that counts for a client id of a user: of those that are set for it the one that says most of whom
// it is for, in the order of Kafka; 0 where there is none.
func (r *rules) find(quota cluster.QuotaKey, user, id string) (rule cluster.QuotaEntity, limit float64) {
	none, other := cluster.QuotaPart{}, cluster.QuotaPart{Match: cluster.QuotaDefault}
	u, c := cluster.QuotaPart{Match: cluster.QuotaNamed, Name: user}, cluster.QuotaPart{Match: cluster.QuotaNamed, Name: id}
	for _, rule := range [...]cluster.QuotaEntity{{u, c}, {u, other}, {u, none}, {other, c}, {other, other}, {other, none}, {none, c}, {none, other}} {
		if limit := r.of[rule][quota]; limit != 0 {
			return rule, limit
		}
	}
	return rule, 0
}

// Measured returns how many clients are measured, and the bound of that.
func (k *Limiter) Measured() (n, most int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.meters), metersMax
}

// Record counts a value, which may be 0, against a rate and returns for how long the client has to wait until it is within.
func (c *Client) Record(quota cluster.QuotaKey, value float64) time.Duration {
	if c == nil || c.meters[quota] == nil {
		return 0
	}
	wait := c.meters[quota].record(value)
	if quota == cluster.RequestPercentage {
		wait = min(wait, c.meters[quota].windows.Length)
	}
	return wait
}

// During runs work and counts the time that it takes against the request percentage.
func (c *Client) During(work func()) {
	if c == nil || c.meters[cluster.RequestPercentage] == nil {
		work()
		return
	}
	m := c.meters[cluster.RequestPercentage]
	began := m.now()
	work()
	m.record(100 * (m.now() - began).Seconds())
}

// Mutate counts changes of partitions, and returns for how long the client has to wait. Where it still has to wait for
// changes before these, and strict, these are not counted and not to be made.
func (c *Client) Mutate(partitions int, strict bool) (wait time.Duration, ok bool) {
	if c == nil || c.meters[cluster.ControllerMutationRate] == nil {
		return 0, true
	}
	return c.meters[cluster.ControllerMutationRate].take(float64(partitions), strict)
}

// Burst returns the most that can be used of a rate at once without waiting, after a time without use.
func (c *Client) Burst(quota cluster.QuotaKey) (most float64, limited bool) {
	if c == nil || c.meters[quota] == nil {
		return 0, false
	}
	return c.meters[quota].burst(), true
}
