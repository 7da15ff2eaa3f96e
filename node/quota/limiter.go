// Package quota measures client activity against quotas and computes throttle times. Like Apache Kafka, it measures rates over
// a sliding set of sample windows, and uses a token bucket for topic mutations.
package quota

import (
	"sync"
	"sync/atomic"
	"time"

	"millrace/internal/fair"
	"millrace/meta/cluster"
)

const (
	// metersMax limits the clients that are measured individually. Beyond it, the new clients of users who have many share
	// one meter for each quota rule.
	metersMax = 10_000
	// meterIdle is how long the meter of an idle client is kept. At metersMax, a meter is evicted as soon as its past usage no
	// longer affects throttling. Sweeps for such meters run at most every meterSweep, or every meterSweepFull at the limit.
	meterIdle      = time.Hour
	meterSweep     = time.Minute
	meterSweepFull = time.Second
	// waitMax caps the throttle time.
	waitMax = time.Hour
)

// Windows describes a measurement period: Number sample windows of Length each, the last of which is in progress.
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

// Limiter tracks the current quotas and each client's usage. It is safe for concurrent use.
type Limiter struct {
	o       Options
	started time.Time
	rules   atomic.Pointer[rules] // nil if there are no quotas

	mu     sync.Mutex
	meters map[meterKey]*meter
	made   fair.Pool // The meters, by the user whose client needed each first.
	swept  time.Duration
}

// rules is an immutable set of user and client id quotas. A Client is looked up again when the Limiter's rules pointer changes.
type rules struct {
	of map[cluster.QuotaEntity]cluster.Quotas
}

// meterKey identifies the clients that share a meter. client is empty if a quota is shared by all clients of a user.
type meterKey struct {
	quota  cluster.QuotaKey
	rule   cluster.QuotaEntity
	user   string // empty if a quota is shared by all users
	client string
}

// New returns a limiter without quotas.
func New(o Options) *Limiter {
	return &Limiter{o: o, started: o.Now(), meters: make(map[meterKey]*meter), made: fair.Pool{Max: metersMax}}
}

func (k *Limiter) now() time.Duration { return k.o.Now().Sub(k.started) }

// Set installs the quotas of an image. The usage recorded so far is kept.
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
		k.made = fair.Pool{Max: metersMax}
		return
	}
	k.rules.Store(&rules{of})
}

// Any reports whether there are quotas at all.
func (k *Limiter) Any() bool { return k.rules.Load() != nil }

// Rule returns the entity whose quota applies to a user and client id, and its limit, which is 0 if there is none.
func (k *Limiter) Rule(quota cluster.QuotaKey, user, id string) (rule cluster.QuotaEntity, limit float64) {
	if r := k.rules.Load(); r != nil {
		return r.find(quota, user, id)
	}
	return rule, 0
}

// Client holds the meters that apply to one pair of user and client id. It is safe for concurrent use. A nil Client has no
// quotas.
type Client struct {
	limiter  *Limiter
	user, id string
	rules    *rules
	meters   [cluster.ConnectionCreationRate]*meter // indexed by quota; nil if that quota does not apply
}

// Client returns the Client for a user and a client id, or nil while there are no quotas at all. was is the caller's previous
// result, possibly for another id. If it is still valid it is returned again, at the cost of one atomic load.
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
	c := &Client{limiter: k, user: user, id: id, rules: k.rules.Load()}
	if c.rules == nil {
		return nil
	}
	for key := range c.meters {
		c.meters[key] = k.meter(c.rules, cluster.QuotaKey(key), user, id)
	}
	return c
}

// sweep evicts the meters of idle clients.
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
			k.made.Add(m.madeBy, -1)
		}
	}
	if r := k.rules.Load(); r != nil && len(k.meters) < before {
		k.rules.Store(&rules{r.of}) // Invalidates cached Clients, which may point to evicted meters.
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
	if k.meters[key] == nil && !k.made.Fits(user, 1) {
		key.user, key.client = "", ""
	}
	m := k.meters[key]
	if m == nil {
		windows := k.o.Rates
		if quota == cluster.ControllerMutationRate {
			windows = k.o.Mutations
		}
		m = newMeter(k.now, windows, limit)
		k.meters[key], m.madeBy = m, user
		k.made.Add(user, 1)
	}
	m.setLimit(limit)
	return m
}

// find returns the quota that applies to a user and client id: the most specific one that is set, in Kafka's order of
// precedence. limit is 0 if there is none.
func (r *rules) find(quota cluster.QuotaKey, user, id string) (rule cluster.QuotaEntity, limit float64) {
	none, other := cluster.QuotaPart{}, cluster.QuotaPart{Match: cluster.QuotaDefault}
	u, c := cluster.QuotaPart{Match: cluster.QuotaNamed, Name: user}, cluster.QuotaPart{Match: cluster.QuotaNamed, Name: id}
	precedence := [...]cluster.QuotaEntity{
		{u, c}, {u, other}, {u, none},
		{other, c}, {other, other}, {other, none},
		{none, c}, {none, other},
	}
	for _, rule := range precedence {
		if limit := r.of[rule][quota]; limit != 0 {
			return rule, limit
		}
	}
	return rule, 0
}

// Measured returns the number of meters in use and their limit.
func (k *Limiter) Measured() (n, most int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.meters), metersMax
}

// Record counts a value, which may be 0, against a rate quota. It returns how long the client must wait to be back within the
// quota.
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

// Mutate counts partition mutations, and returns how long the client must wait. If strict is set and the client is still
// throttled for earlier mutations, ok is false: the new ones are not counted and must be refused.
func (c *Client) Mutate(partitions int, strict bool) (wait time.Duration, ok bool) {
	if c == nil || c.meters[cluster.ControllerMutationRate] == nil {
		return 0, true
	}
	return c.meters[cluster.ControllerMutationRate].take(float64(partitions), strict)
}

// Rule returns the entity whose quota applies, and its limit, which is 0 if there is none.
func (c *Client) Rule(quota cluster.QuotaKey) (rule cluster.QuotaEntity, limit float64) {
	if c == nil {
		return rule, 0
	}
	return c.rules.find(quota, c.user, c.id)
}

// Changed reports whether another limit, or none, now applies than the one that Rule returns.
func (c *Client) Changed(quota cluster.QuotaKey) bool {
	if c == nil {
		return false
	}
	now := c.limiter.rules.Load()
	if now == nil {
		return true
	}

	_, before := c.Rule(quota)
	_, limit := now.find(quota, c.user, c.id)
	return limit != before
}

// Burst returns how much of a rate quota an idle client can use at once without being throttled.
func (c *Client) Burst(quota cluster.QuotaKey) (most float64, limited bool) {
	if c == nil || c.meters[quota] == nil {
		return 0, false
	}
	return c.meters[quota].burst(), true
}
