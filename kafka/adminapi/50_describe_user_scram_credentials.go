package adminapi

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/meta/cluster"
)

// DescribeUserScramCredentials (50), version 0 (KIP-554).

// DescribeUserSCRAMCredentials shows mechanisms and iterations, of all users if none is named.
func (s *Service) DescribeUserSCRAMCredentials(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.DescribeUserSCRAMCredentialsRequest)
	resp := req.ResponseKind().(*kmsg.DescribeUserSCRAMCredentialsResponse)
	image := s.node.Image()
	if len(req.Users) == 0 {
		for _, user := range image.Users() {
			resp.Results = append(resp.Results, describedUser(user.Name, user))
		}
	}
	places := map[string]int{}
	for _, in := range req.Users {
		if at, again := places[in.Name]; again {
			resp.Results[at] = kmsg.DescribeUserSCRAMCredentialsResponseResult{User: in.Name, ErrorCode: errcode.DuplicateResource,
				ErrorMessage: call.TextOrNull("the user is named more than once")}
			continue
		}
		places[in.Name] = len(resp.Results)
		resp.Results = append(resp.Results, describedUser(in.Name, image.User(in.Name)))
	}
	return resp
}

func describedUser(name string, user *cluster.User) kmsg.DescribeUserSCRAMCredentialsResponseResult {
	out := kmsg.DescribeUserSCRAMCredentialsResponseResult{User: name}
	if user == nil {
		out.ErrorCode, out.ErrorMessage = errcode.ResourceNotFound, call.TextOrNull("there is no user of that name")
		return out
	}
	for _, c := range user.ByMechanism() {
		out.CredentialInfos = append(out.CredentialInfos,
			kmsg.DescribeUserSCRAMCredentialsResponseResultCredentialInfo{Mechanism: int8(c.Mechanism), Iterations: int32(c.Iterations)})
	}
	return out
}
