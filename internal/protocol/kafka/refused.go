package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// These requests are advertised only so that tools can print why they fail.

var errQuotas = refuse(codeInvalidRequest, "client quotas are not supported; limit the rate in the client")

func (*call) describeQuotas(context.Context, *kmsg.DescribeClientQuotasRequest) *kmsg.DescribeClientQuotasResponse {
	return &kmsg.DescribeClientQuotasResponse{ErrorCode: errorCode(errQuotas), ErrorMessage: errorMessage(errQuotas)}
}

func (*call) alterQuotas(_ context.Context, req *kmsg.AlterClientQuotasRequest) *kmsg.AlterClientQuotasResponse {
	resp := kmsg.NewPtrAlterClientQuotasResponse()
	for _, entry := range req.Entries {
		out := kmsg.AlterClientQuotasResponseEntry{ErrorCode: errorCode(errQuotas), ErrorMessage: errorMessage(errQuotas)}
		for _, e := range entry.Entity {
			out.Entity = append(out.Entity, kmsg.AlterClientQuotasResponseEntryEntity{Type: e.Type, Name: e.Name})
		}
		resp.Entries = append(resp.Entries, out)
	}
	return resp
}
