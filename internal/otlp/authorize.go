package otlp

import (
	"context"
	"crypto/x509"
	"errors"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"

	"github.com/strandline/strandline/internal/server/access"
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

// checkCaller refuses a call to any service if it names another host, or its client is no longer trusted.
func (g Guarding) checkCaller(next tap.ServerInHandle) tap.ServerInHandle {
	return func(ctx context.Context, info *tap.Info) (context.Context, error) {
		for _, authority := range info.Header[":authority"] {
			if err := g.Hosts.Check(authority); err != nil {
				return nil, status.Error(codes.PermissionDenied, err.Error())
			}
		}
		if chain := clientChain(ctx); len(chain) > 0 && g.Distrusts != nil && g.Distrusts(chain) {
			return nil, status.Error(codes.Unauthenticated, "the client certificate's CA is no longer trusted; connect again with another certificate")
		}
		return next(ctx, info)
	}
}

func clientChain(ctx context.Context) []*x509.Certificate {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return nil
	}
	secured, _ := p.AuthInfo.(credentials.TLSInfo) // the zero value has no chain
	return secured.State.PeerCertificates
}
