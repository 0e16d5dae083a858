package otlp

import (
	"context"
	"errors"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"

	"github.com/strandline/strandline/internal/service/access"
)

// RequireScope refuses a call by its headers unless its token has the scope. There is no unary
// counterpart, because gRPC reads a unary call's message before it runs an interceptor.
func RequireScope(tokens *access.Tokens, scope string) grpc.StreamServerInterceptor {
	return func(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
		ctx, from := stream.Context(), ""
		if p, ok := peer.FromContext(ctx); ok {
			from = p.Addr.String()
		}
		err := tokens.AuthorizeCall(metadata.ValueFromIncomingContext(ctx, "authorization"), scope, info.FullMethod, from)
		if errors.Is(err, access.ErrForbidden) {
			return status.Error(codes.PermissionDenied, err.Error())
		}
		if err != nil {
			return status.Error(codes.Unauthenticated, err.Error())
		}
		return next(srv, stream)
	}
}

// requireHost refuses a call to any service unless its authority names this server.
func requireHost(hosts *access.Hosts, next tap.ServerInHandle) tap.ServerInHandle {
	return func(ctx context.Context, info *tap.Info) (context.Context, error) {
		for _, authority := range info.Header[":authority"] {
			if err := hosts.Check(authority); err != nil {
				return nil, status.Error(codes.PermissionDenied, err.Error())
			}
		}
		return next(ctx, info)
	}
}
