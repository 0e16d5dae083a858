package kafka

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/stored/acl"
)

var errQuotas = refuse(codeInvalidRequest, "client quotas are not supported; limit the rate in the client")

// describeQuotas reports that there are none. It cannot refuse, because kafka-configs requests a
// user's quotas before it lists the user's credentials.
func (c *call) describeQuotas(context.Context, *kmsg.DescribeClientQuotasRequest) *kmsg.DescribeClientQuotasResponse {
	if err := c.session.RequireACL(acl.DescribeConfigs, wholeCluster); err != nil {
		return &kmsg.DescribeClientQuotasResponse{ErrorCode: errorCode(err), ErrorMessage: errorMessage(err)}
	}
	return &kmsg.DescribeClientQuotasResponse{Entries: []kmsg.DescribeClientQuotasResponseEntry{}} // nil would be sent as null
}

// alterQuotas is advertised only so that tools can print why it fails.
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
