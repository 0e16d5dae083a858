package kafka

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/kafka/users"
)

func (c *call) describeCredentials(ctx context.Context, req *kmsg.DescribeUserSCRAMCredentialsRequest) *kmsg.DescribeUserSCRAMCredentialsResponse {
	var names []string
	for _, u := range req.Users {
		names = append(names, u.Name)
	}
	found, err := c.users().DescribeUsers(ctx, names)
	if err == nil {
		err = c.chargeUsers(found)
	}
	if err != nil { // Kafka repeats it for each user, without the name
		found = slices.Repeat([]users.User{{Err: err}}, len(names))
	}
	resp := &kmsg.DescribeUserSCRAMCredentialsResponse{ErrorCode: userCode(err), ErrorMessage: c.errorMessage(err)}
	for _, u := range found {
		out := kmsg.DescribeUserSCRAMCredentialsResponseResult{User: u.Name, ErrorCode: userCode(u.Err), ErrorMessage: c.errorMessage(u.Err)}
		for _, info := range u.Credentials {
			out.CredentialInfos = append(out.CredentialInfos, kmsg.DescribeUserSCRAMCredentialsResponseResultCredentialInfo{Mechanism: int8(info.Mechanism), Iterations: info.Iterations})
		}
		resp.Results = append(resp.Results, out)
	}
	return resp
}

func (c *call) chargeUsers(found []users.User) error {
	contents := 0
	for _, u := range found {
		contents += len(u.Name)
	}
	return c.charge(len(found), contents)
}

func (c *call) alterCredentials(ctx context.Context, req *kmsg.AlterUserSCRAMCredentialsRequest) *kmsg.AlterUserSCRAMCredentialsResponse {
	var changes []users.CredentialChange
	for _, in := range req.Deletions {
		id := acl.CredentialID{User: in.Name, Mechanism: acl.Mechanism(in.Mechanism)}
		changes = append(changes, users.CredentialChange{CredentialID: id, Delete: true})
	}
	for _, in := range req.Upsertions {
		id := acl.CredentialID{User: in.Name, Mechanism: acl.Mechanism(in.Mechanism)}
		changes = append(changes, users.CredentialChange{CredentialID: id, Iterations: in.Iterations, Salt: in.Salt, SaltedPassword: in.SaltedPassword})
	}
	results, failed := c.users().AlterCredentials(ctx, changes)
	resp := kmsg.NewPtrAlterUserSCRAMCredentialsResponse()
	for _, change := range distinct(changes, func(change users.CredentialChange) string { return change.User }) {
		err := cmp.Or(failed, results[change.User])
		resp.Results = append(resp.Results, kmsg.AlterUserSCRAMCredentialsResponseResult{User: change.User, ErrorCode: userCode(err), ErrorMessage: c.errorMessage(err)})
	}
	return resp
}
