package kafka

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/kafka/users"
	"github.com/strandline/strandline/internal/server/access"
)

var userCodes = []kindCode{
	{users.ErrDisabled, codeSecurityDisabled}, // as from a broker without an authorizer, which MirrorMaker and consoles expect
	{access.ErrForbidden, codeClusterAuthorizationFailed},
	{acl.ErrLimit, codePolicyViolation},
	{users.ErrNoCredential, codeResourceNotFound},
	{users.ErrDuplicate, codeDuplicateResource},
	{users.ErrUnacceptable, codeUnacceptableCredential},
	{users.ErrMechanism, codeUnsupportedSASLMechanism},
}

// userCode returns the code for an error of a request about users or ACLs.
func userCode(err error) int16 {
	for _, c := range userCodes {
		if errors.Is(err, c.kind) {
			return c.code
		}
	}
	return errorCode(err)
}

func (c *call) users() *users.Session { return c.conn.server.stack.Users.For(c.session) }

func (c *call) createACLs(ctx context.Context, req *kmsg.CreateACLsRequest) *kmsg.CreateACLsResponse {
	bindings := make([]acl.Binding, len(req.Creations))
	for i, in := range req.Creations {
		bindings[i] = acl.Binding{
			Resource: acl.Resource{Type: acl.ResourceType(in.ResourceType), Name: in.ResourceName}, Pattern: acl.Pattern(in.ResourcePatternType),
			Principal: in.Principal, Host: in.Host, Operation: acl.Operation(in.Operation), Permission: acl.Permission(in.PermissionType),
		}
	}
	resp := kmsg.NewPtrCreateACLsResponse()
	for _, err := range c.users().CreateACLs(ctx, bindings) {
		resp.Results = append(resp.Results, kmsg.CreateACLsResponseResult{ErrorCode: userCode(err), ErrorMessage: c.errorMessage(err)})
	}
	return resp
}

func (c *call) describeACLs(ctx context.Context, req *kmsg.DescribeACLsRequest) *kmsg.DescribeACLsResponse {
	found, err := c.users().DescribeACLs(ctx, acl.Filter{
		Type: acl.ResourceType(req.ResourceType), Name: req.ResourceName, Pattern: acl.Pattern(req.ResourcePatternType),
		Principal: req.Principal, Host: req.Host, Operation: acl.Operation(req.Operation), Permission: acl.Permission(req.PermissionType),
	})
	if err == nil {
		err = c.charge(len(found), bindingBytes(found))
	}
	if err != nil {
		return &kmsg.DescribeACLsResponse{ErrorCode: userCode(err), ErrorMessage: c.errorMessage(err)}
	}
	resp := kmsg.NewPtrDescribeACLsResponse()
	for i, b := range found {
		sameResource := i > 0 && b.Resource == found[i-1].Resource && b.Pattern == found[i-1].Pattern
		if !sameResource {
			resp.Resources = append(resp.Resources, kmsg.DescribeACLsResponseResource{
				ResourceType: kmsg.ACLResourceType(b.Resource.Type), ResourceName: b.Resource.Name, ResourcePatternType: kmsg.ACLResourcePatternType(b.Pattern),
			})
		}
		out := &resp.Resources[len(resp.Resources)-1]
		out.ACLs = append(out.ACLs, kmsg.DescribeACLsResponseResourceACL{
			Principal: b.Principal, Host: b.Host, Operation: kmsg.ACLOperation(b.Operation), PermissionType: kmsg.ACLPermissionType(b.Permission),
		})
	}
	return resp
}

func (c *call) deleteACLs(ctx context.Context, req *kmsg.DeleteACLsRequest) *kmsg.DeleteACLsResponse {
	filters := make([]acl.Filter, len(req.Filters))
	for i, in := range req.Filters {
		filters[i] = acl.Filter{
			Type: acl.ResourceType(in.ResourceType), Name: in.ResourceName, Pattern: acl.Pattern(in.ResourcePatternType),
			Principal: in.Principal, Host: in.Host, Operation: acl.Operation(in.Operation), Permission: acl.Permission(in.PermissionType),
		}
	}
	var elements, contents int // reserved by earlier attempts
	deleted, err := c.users().DeleteACLs(ctx, filters, func(selected []acl.Binding) error {
		elements, contents = max(elements, len(selected)), max(contents, bindingBytes(selected))
		c.charged = 0 // the new total includes the earlier one
		return c.charge(elements, contents)
	})
	resp := kmsg.NewPtrDeleteACLsResponse()
	for _, f := range filters {
		err := cmp.Or(err, users.CheckFilter(f))
		resp.Results = append(resp.Results, kmsg.DeleteACLsResponseResult{ErrorCode: userCode(err), ErrorMessage: c.errorMessage(err)})
	}
	for i, bindings := range deleted {
		for _, b := range bindings {
			resp.Results[i].MatchingACLs = append(resp.Results[i].MatchingACLs, kmsg.DeleteACLsResponseResultMatchingACL{
				ResourceType: kmsg.ACLResourceType(b.Resource.Type), ResourceName: b.Resource.Name, ResourcePatternType: kmsg.ACLResourcePatternType(b.Pattern),
				Principal: b.Principal, Host: b.Host, Operation: kmsg.ACLOperation(b.Operation), PermissionType: kmsg.ACLPermissionType(b.Permission),
			})
		}
	}
	return resp
}

func bindingBytes(bindings []acl.Binding) (n int) {
	for _, b := range bindings {
		n += len(b.Resource.Name) + len(b.Principal) + len(b.Host)
	}
	return n
}
