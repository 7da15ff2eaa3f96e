package remote

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/scram"
)

const scramIterations = 4096

// ErrNoUser reports that a user has no credentials.
var ErrNoUser = errors.New("there is no such user; see `millrace user list`")

// StorePassword sets the password for both mechanisms, so that no old one keeps working.
func (s *Session) StorePassword(ctx context.Context, name, password string) error {
	// A request may change only one credential of a user.
	for i, m := range []scram.Mechanism{scram.SHA256, scram.SHA512} {
		salt := []byte(rand.Text())
		upsertion := kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
			Name: name, Mechanism: int8(m), Iterations: scramIterations,
			Salt: salt, SaltedPassword: m.Salted(password, salt, scramIterations),
		}
		err := s.alterUser(ctx, &kmsg.AlterUserSCRAMCredentialsRequest{
			Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{upsertion},
		})
		if err != nil && i > 0 {
			return fmt.Errorf("%w; the password is not set for %s, so run `millrace user passwd`", err, m)
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (s *Session) alterUser(ctx context.Context, req *kmsg.AlterUserSCRAMCredentialsRequest) error {
	resp, err := req.RequestWith(ctx, s)
	if err != nil {
		return err
	}
	for _, r := range resp.Results {
		err = cmp.Or(err, Refusal(r.ErrorCode, r.ErrorMessage))
	}
	return err
}

// UserRow is a user with its SCRAM mechanisms.
type UserRow struct {
	User       string   `json:"user"`
	Mechanisms []string `json:"mechanisms"`
}

// Users returns those of the named users that exist, or all.
func (s *Session) Users(ctx context.Context, names ...string) ([]UserRow, error) {
	req := &kmsg.DescribeUserSCRAMCredentialsRequest{Users: []kmsg.DescribeUserSCRAMCredentialsRequestUser{}}
	for _, name := range names {
		req.Users = append(req.Users, kmsg.DescribeUserSCRAMCredentialsRequestUser{Name: name})
	}
	resp, err := req.RequestWith(ctx, s)
	if err != nil {
		return nil, err
	}
	rows, err := []UserRow{}, Refusal(resp.ErrorCode, resp.ErrorMessage)
	for _, r := range resp.Results {
		if r.ErrorCode == kerr.ResourceNotFound.Code {
			continue
		}
		row := UserRow{User: r.User}
		for _, info := range r.CredentialInfos {
			row.Mechanisms = append(row.Mechanisms, scram.Mechanism(info.Mechanism).String())
		}
		rows, err = append(rows, row), cmp.Or(err, Refusal(r.ErrorCode, r.ErrorMessage))
	}
	slices.SortFunc(rows, func(a, b UserRow) int { return strings.Compare(a.User, b.User) })
	return rows, err
}

// DeleteUser deletes all credentials of a user.
func (s *Session) DeleteUser(ctx context.Context, name string) error {
	found, err := s.Users(ctx, name)
	if err == nil && len(found) == 0 {
		err = ErrNoUser
	}
	for i := 0; err == nil && i < len(found[0].Mechanisms); i++ {
		mechanism := int8(scram.Named(found[0].Mechanisms[i]))
		err = s.alterUser(ctx, &kmsg.AlterUserSCRAMCredentialsRequest{
			Deletions: []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: name, Mechanism: mechanism}},
		})
	}
	return err
}
