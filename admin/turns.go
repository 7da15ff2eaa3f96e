package admin

import (
	"context"
	"net/http"
	"sync"
	"time"
)

// A restricted user has userAsksMax of the asksMax request slots at most. A page sends several requests at once, so a few more wait.
const (
	userAsksMax    = 2
	userWaitingMax = 8
	userWaitMax    = 5 * time.Second
)

// userTurns limits the concurrent requests of each user. The zero value is ready.
type userTurns struct {
	mu sync.Mutex
	of map[string]*turns
}

type turns struct {
	running  chan struct{}
	requests int // running or waiting
}

// take waits for a user's turn. Unless it fails, free must follow.
func (u *userTurns) take(ctx context.Context, user string) (free func(), err error) {
	t, admitted := u.join(user)
	if admitted {
		ctx, cancel := context.WithTimeout(ctx, userWaitMax)
		defer cancel()
		select {
		case t.running <- struct{}{}:
			return func() { <-t.running; u.leave(user, t) }, nil
		case <-ctx.Done():
		}
	}
	u.leave(user, t)
	return nil, refusef(http.StatusTooManyRequests, "this user has %d requests in progress, and more wait: try again", userAsksMax)
}

func (u *userTurns) join(user string) (t *turns, admitted bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.of == nil {
		u.of = map[string]*turns{}
	}
	if t = u.of[user]; t == nil {
		t = &turns{running: make(chan struct{}, userAsksMax)}
		u.of[user] = t
	}
	t.requests++
	return t, t.requests <= userAsksMax+userWaitingMax
}

func (u *userTurns) leave(user string, t *turns) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if t.requests--; t.requests == 0 {
		delete(u.of, user)
	}
}
