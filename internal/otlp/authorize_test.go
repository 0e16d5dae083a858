package otlp

import (
	"context"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/strandline/strandline/internal/base/filewatch"
	"github.com/strandline/strandline/internal/harness/logtest"
	"github.com/strandline/strandline/internal/server/access"
)

// watchService is a service with a stream.
type watchService struct {
	grpc_health_v1.UnimplementedHealthServer
}

func (*watchService) Watch(_ *grpc_health_v1.HealthCheckRequest, stream grpc_health_v1.Health_WatchServer) error {
	return stream.Send(&grpc_health_v1.HealthCheckResponse{})
}

// openTokens returns a token set with one token for each scope.
func openTokens(t *testing.T, log *slog.Logger, byScope map[string]string) *access.Tokens {
	t.Helper()
	var lines []string
	for scope, token := range byScope {
		entry, err := access.NewEntry(scope, scope, token)
		if err != nil {
			t.Fatal(err)
		}
		lines = append(lines, entry.Line())
	}
	file := filepath.Join(t.TempDir(), "tokens")
	if err := os.WriteFile(file, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	tokens, err := access.Open(file, log, filewatch.Start)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := tokens.Close(); err != nil {
			t.Error(err)
		}
	})
	return tokens
}

func TestRequireScope(t *testing.T) {
	token, reader, logged := access.NewToken(), access.NewToken(), logtest.New()
	tokens := openTokens(t, slog.New(slog.NewTextHandler(logged, nil)), map[string]string{access.Append: token, access.Read: reader})
	server := grpc.NewServer(grpc.StreamInterceptor(RequireScope(tokens, access.Append)))
	grpc_health_v1.RegisterHealthServer(server, &watchService{})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- server.Serve(l) }()
	defer func() {
		server.Stop()
		if err := <-served; err != nil {
			t.Error(err)
		}
	}()
	conn, err := grpc.NewClient(l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	client := grpc_health_v1.NewHealthClient(conn)
	as := func(tokens ...string) context.Context {
		ctx := t.Context()
		for _, token := range tokens {
			ctx = metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+token)
		}
		return ctx
	}
	for name, c := range map[string]struct {
		ctx  context.Context
		want codes.Code
	}{
		"none": {as(), codes.Unauthenticated}, "unknown": {as(access.NewToken()), codes.Unauthenticated}, "two": {as(token, token), codes.Unauthenticated},
		"no scope": {as(reader), codes.PermissionDenied}, "right": {as(token), codes.OK},
	} {
		answers, err := client.Watch(c.ctx, &grpc_health_v1.HealthCheckRequest{})
		if err == nil {
			_, err = answers.Recv()
		}
		if status.Code(err) != c.want {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
	if log := logged.String(); strings.Contains(log, token) || strings.Contains(log, reader) || !strings.Contains(log, "/grpc.health.v1.Health/Watch") {
		t.Errorf("the log:\n%s", log)
	}
}
