package adminapi

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/access/scram"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/meta/cluster"
	"millrace/perf"
)

// AlterUserScramCredentials (51), version 0 (KIP-554). The salted password is enough to log in, so only the keys derived from
// it are written to the Raft log.

// AlterUserSCRAMCredentials answers each user once. All changes of a user take effect, or none.
func (s *Service) AlterUserSCRAMCredentials(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.AlterUserSCRAMCredentialsRequest)
	resp := req.ResponseKind().(*kmsg.AlterUserSCRAMCredentialsResponse)
	users, command := userAlterations(req), cluster.AlterUsers{Secret: rand.Text()}
	var at []int
	for i, u := range users {
		if r.Session.Restricted() && s.node.Access.IsSuperUser(u.Name) {
			r.Session.AuditDenial(acl.Alter, acl.User, u.Name)
			u.refuse(errcode.ClusterAuthorizationFailed, errors.New("only a super user may change the credentials of a super user"))
		}
		if u.code == errcode.None {
			command.Changes, at = append(command.Changes, u.UserChange), append(at, i)
		}
		resp.Results = append(resp.Results, kmsg.AlterUserSCRAMCredentialsResponseResult{
			User: u.Name, ErrorCode: u.code, ErrorMessage: call.TextOrNull(u.message),
		})
	}
	if len(at) == 0 {
		return resp
	}
	ctx, cancel := context.WithTimeout(r.Ctx, alterTimeout)
	defer cancel()
	outcomes, err := s.node.Controller.AlterUsers(ctx, command)
	for i, index := range at {
		out, u, verb := &resp.Results[index], users[index], "set"
		if len(u.Delete) > 0 {
			verb = "delete"
		}
		out.ErrorCode, out.ErrorMessage = outcomeAt(outcomes, i, err)
		r.Audit(out.ErrorCode, acl.User, u.Name, fmt.Sprint(verb, " ", u.mechanisms))
	}
	return resp
}

// userAlteration collects the changes that a request makes to one user.
type userAlteration struct {
	cluster.UserChange
	mechanisms []scram.Mechanism
	code       int16
	message    string
}

// refuse records err unless it is nil or an earlier error was recorded.
func (u *userAlteration) refuse(code int16, err error) {
	if err != nil {
		u.code, u.message = cmp.Or(u.code, code), cmp.Or(u.message, err.Error())
	}
}

func userAlterations(req *kmsg.AlterUserSCRAMCredentialsRequest) (list []*userAlteration) {
	byName := map[string]*userAlteration{}
	named := func(name string, m scram.Mechanism, sets bool) *userAlteration {
		u := byName[name]
		if u == nil {
			u = &userAlteration{UserChange: cluster.UserChange{Name: name}}
			byName[name], list = u, append(list, u)
			u.refuse(errcode.UnacceptableCredential, scram.CheckName(name))
		}
		switch {
		case !m.Valid():
			u.refuse(errcode.UnsupportedSASLMechanism, errors.New("the mechanism must be SCRAM-SHA-256 or SCRAM-SHA-512"))
		case slices.Contains(u.mechanisms, m) || sets && len(u.Delete) > 0:
			u.refuse(errcode.DuplicateResource, errors.New("a request may either set or delete a user's credentials, and each only once"))
		default:
			u.mechanisms = append(u.mechanisms, m)
		}
		return u
	}
	for _, in := range req.Deletions {
		u := named(in.Name, scram.Mechanism(in.Mechanism), false)
		u.Delete = u.mechanisms
	}
	for i, in := range req.Upsertions {
		perf.GiveWayAt(i)
		m := scram.Mechanism(in.Mechanism)
		u := named(in.Name, m, true)
		if len(in.SaltedPassword) == 0 {
			u.refuse(errcode.UnacceptableCredential, errors.New("the salted password is empty"))
		}
		if u.code == errcode.None {
			credential := scram.FromSalted(m, in.SaltedPassword, in.Salt, int(in.Iterations))
			u.refuse(errcode.UnacceptableCredential, credential.Check())
			u.Set = append(u.Set, credential)
		}
	}
	return list
}
