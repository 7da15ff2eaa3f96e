package cluster

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"millrace/access/scram"
	"millrace/internal/fields"
)

// UsersMax is the maximum number of users in a cluster.
const UsersMax = 10_000

// User is an account that logs in with a password. It is immutable.
type User struct {
	Name    string
	Created uint64 // Image version at creation; distinguishes the user from a deleted one of the same name.
	// Credentials has at least one element. The most recently set comes first; below LevelEnforced they are sorted by
	// mechanism.
	Credentials []scram.Credential
}

// ByMechanism returns the user's credentials ordered by mechanism.
func (u *User) ByMechanism() []scram.Credential {
	return slices.SortedFunc(slices.Values(u.Credentials), func(a, b scram.Credential) int { return cmp.Compare(a.Mechanism, b.Mechanism) })
}

// UserChange atomically changes the credentials of one user. A user left without credentials is deleted.
type UserChange struct {
	Name   string
	Delete []scram.Mechanism
	Set    []scram.Credential
}

// AlterUsers changes users; each change has an outcome of its own, in the same order.
type AlterUsers struct {
	Secret    string // Random, chosen by the caller. The first one becomes Image.DecoySecret.
	Bootstrap bool   // Apply the changes only if there are no users yet.
	Changes   []UserChange
}

// Users returns all users, ordered by name. The slice must not be changed.
func (i *Image) Users() []*User { return i.users }

// User returns a user, nil if there is none of that name.
func (i *Image) User(name string) *User {
	if at, found := i.findUser(name); found {
		return i.users[at]
	}
	return nil
}

func (i *Image) findUser(name string) (int, bool) {
	return slices.BinarySearchFunc(i.users, name, func(u *User, name string) int { return strings.Compare(u.Name, name) })
}

// DecoySecret returns the secret from which all nodes derive the same salt for an unknown user.
func (i *Image) DecoySecret() string { return i.decoySecret }

// HadUsers reports whether there is or was a user. The first change of users leaves the decoy secret behind.
func (i *Image) HadUsers() bool { return len(i.users) > 0 || i.decoySecret != "" }

// AlterUsers changes users. Below LevelSecurity it returns an error and proposes nothing.
func (c *Client) AlterUsers(ctx context.Context, command AlterUsers) ([]Outcome, error) {
	if err := c.Image().Require(LevelSecurity, "managing users"); err != nil {
		return nil, err
	}
	return c.outcomes(ctx, command)
}

// apply changes each user on its own. A bootstrap that finds users from before the command succeeds without changing anything.
func (c AlterUsers) apply(t *transaction) []byte {
	t.next.users = slices.Clone(t.next.users)
	return each(c.Changes, func(change UserChange) Outcome {
		if err := t.next.Require(LevelSecurity, "managing users"); err != nil {
			return Outcome{ErrUnsupportedLevel, err.Error()}
		}
		if c.Bootstrap && len(t.before.users) > 0 {
			return Outcome{}
		}

		t.next.decoySecret = cmp.Or(t.next.decoySecret, c.Secret)
		t.delta.Users = true
		return t.alterUser(change, t.next.Version)
	})
}

// alterUser edits t.next.users in place, so the slice must be the transaction's own. created becomes User.Created of a new user.
func (t *transaction) alterUser(c UserChange, created uint64) Outcome {
	if err := scram.CheckName(c.Name); err != nil {
		return Outcome{ErrInvalidCredential, err.Error()}
	}

	user := &User{Name: c.Name, Created: created}
	var kept []scram.Credential
	at, found := t.next.findUser(c.Name)
	if found {
		user.Created = t.next.users[at].Created
		kept = slices.Clone(t.next.users[at].Credentials)
	}

	for _, m := range c.Delete {
		i := indexOfMechanism(kept, m)
		if i < 0 {
			return Outcome{ErrUnknownCredential, fmt.Sprintf("user %q has no %s credential", c.Name, m)}
		}
		kept = slices.Delete(kept, i, i+1)
	}
	for _, credential := range c.Set {
		if err := credential.Check(); err != nil {
			return Outcome{ErrInvalidCredential, err.Error()}
		}
	}

	// The first credential of each mechanism wins, so a new one replaces a kept one.
	for _, credential := range slices.Concat(c.Set, kept) {
		if indexOfMechanism(user.Credentials, credential.Mechanism) < 0 {
			user.Credentials = append(user.Credentials, credential)
		}
	}
	if t.next.Level < LevelEnforced { // Older releases sort them, and snapshots must be identical on all nodes.
		user.Credentials = user.ByMechanism()
	}

	switch {
	case found && len(user.Credentials) == 0:
		t.next.users = slices.Delete(t.next.users, at, at+1)
	case found:
		t.next.users[at] = user
	case len(t.next.users) >= UsersMax:
		return Outcome{ErrInvalidRequest,
			fmt.Sprintf("there are %d users, which is the limit: delete some, or use certificates or tokens", UsersMax)}
	case len(user.Credentials) > 0:
		t.next.users = slices.Insert(t.next.users, at, user)
	}
	return Outcome{}
}

func indexOfMechanism(list []scram.Credential, m scram.Mechanism) int {
	return slices.IndexFunc(list, func(c scram.Credential) bool { return c.Mechanism == m })
}

// AppendCommand implements Command.
func (c AlterUsers) AppendCommand(dst []byte) []byte {
	dst = append(dst, kindAlterUsers, commandVersion)
	dst = fields.AppendText(dst, c.Secret)
	dst = fields.AppendBool(dst, c.Bootstrap)
	return appendList(dst, c.Changes, func(dst []byte, change UserChange) []byte {
		dst = fields.AppendText(dst, change.Name)
		dst = appendList(dst, change.Delete, func(dst []byte, m scram.Mechanism) []byte { return append(dst, byte(m)) })
		return appendList(dst, change.Set, appendCredential)
	})
}

func parseAlterUsers(r *reader) AlterUsers {
	return AlterUsers{
		Secret:    r.Text(),
		Bootstrap: r.Bool(),
		Changes:   readList(r, 3, r.userChange),
	}
}

func (r *reader) userChange() UserChange {
	return UserChange{
		Name:   r.Text(),
		Delete: readList(r, 1, func() scram.Mechanism { return scram.Mechanism(r.Byte()) }),
		Set:    r.credentials(),
	}
}

func appendCredential(dst []byte, c scram.Credential) []byte {
	dst = append(dst, byte(c.Mechanism))
	dst = binary.AppendVarint(dst, int64(c.Iterations))
	dst = fields.AppendText(dst, c.Salt)
	dst = fields.AppendText(dst, c.StoredKey)
	return fields.AppendText(dst, c.ServerKey)
}

func (r *reader) credentials() []scram.Credential {
	return readList(r, 5, func() scram.Credential {
		return scram.Credential{
			Mechanism:  scram.Mechanism(r.Byte()),
			Iterations: int(r.Int32()),
			Salt:       r.Text(),
			StoredKey:  r.Text(),
			ServerKey:  r.Text(),
		}
	})
}

func appendUsers(dst []byte, i *Image) []byte {
	dst = fields.AppendText(dst, i.decoySecret)
	return appendList(dst, i.users, func(dst []byte, u *User) []byte {
		dst = fields.AppendText(dst, u.Name)
		dst = binary.AppendUvarint(dst, u.Created)
		return appendList(dst, u.Credentials, appendCredential)
	})
}

func (r *reader) users(t *transaction) {
	t.next.decoySecret = r.Text()
	for range r.Count(3) {
		name := r.Text()
		created := r.Uvarint()
		credentials := r.credentials()

		outcome := t.alterUser(UserChange{Name: name, Set: credentials}, created)
		if err := outcome.Err(); err != nil {
			r.Fail(fmt.Errorf("users: %w", err))
			return
		}
	}
}
