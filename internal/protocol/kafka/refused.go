package kafka

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/state/acl"
)

// These requests are advertised only so that tools can print why they fail.

var errQuotas = refuse(codeInvalidRequest, "client quotas are not supported; limit the rate in the client")

func (c *call) describeQuotas(context.Context, *kmsg.DescribeClientQuotasRequest) *kmsg.DescribeClientQuotasResponse {
	err := cmp.Or(c.session.RequireACL(acl.DescribeConfigs, wholeCluster), errQuotas)
	return &kmsg.DescribeClientQuotasResponse{ErrorCode: errorCode(err), ErrorMessage: errorMessage(err)}
}

func (c *call) alterQuotas(_ context.Context, req *kmsg.AlterClientQuotasRequest) *kmsg.AlterClientQuotasResponse {
	err := cmp.Or(c.session.RequireACL(acl.AlterConfigs, wholeCluster), errQuotas)
	resp := kmsg.NewPtrAlterClientQuotasResponse()
	for _, entry := range req.Entries {
		out := kmsg.AlterClientQuotasResponseEntry{ErrorCode: errorCode(err), ErrorMessage: errorMessage(err)}
		for _, e := range entry.Entity {
			out.Entity = append(out.Entity, kmsg.AlterClientQuotasResponseEntryEntity{Type: e.Type, Name: e.Name})
		}
		resp.Entries = append(resp.Entries, out)
	}
	return resp
}
