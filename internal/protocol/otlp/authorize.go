package otlp

import (
	"errors"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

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
