package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// These requests are advertised only so that tools can print why they fail.

var (
	// errACLs has the code of a Kafka broker without an authorizer, which MirrorMaker and consoles expect.
	errACLs   = refuse(codeSecurityDisabled, "ACLs are not supported; limit a client with its token instead, see strandline token new --help")
	errQuotas = refuse(codeInvalidRequest, "client quotas are not supported; limit the rate in the client")
)

func (*call) describeACLs(context.Context, *kmsg.DescribeACLsRequest) *kmsg.DescribeACLsResponse {
	return &kmsg.DescribeACLsResponse{ErrorCode: errorCode(errACLs), ErrorMessage: errorMessage(errACLs)}
}

func (*call) createACLs(_ context.Context, req *kmsg.CreateACLsRequest) *kmsg.CreateACLsResponse {
	resp := kmsg.NewPtrCreateACLsResponse()
	for range req.Creations {
		resp.Results = append(resp.Results, kmsg.CreateACLsResponseResult{ErrorCode: errorCode(errACLs), ErrorMessage: errorMessage(errACLs)})
	}
	return resp
}

func (*call) deleteACLs(_ context.Context, req *kmsg.DeleteACLsRequest) *kmsg.DeleteACLsResponse {
	resp := kmsg.NewPtrDeleteACLsResponse()
	for range req.Filters {
		resp.Results = append(resp.Results, kmsg.DeleteACLsResponseResult{ErrorCode: errorCode(errACLs), ErrorMessage: errorMessage(errACLs)})
	}
	return resp
}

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
