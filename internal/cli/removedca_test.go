//go:build unix

package cli

import (
	"context"
	"crypto/tls"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc"
	grpccodes "google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/strandline/strandline/internal/harness/testport"
	"github.com/strandline/strandline/internal/server/tlsfiles"
)

func TestRemovedClientCAEndsOpenConnections(t *testing.T) {
	m, clients := newMutual(t), filepath.Join(t.TempDir(), "clients.pem")
	authority, err := os.ReadFile(m.ca.File)
	stopOnError(t, err)
	stopOnError(t, os.WriteFile(clients, authority, 0o600))
	kafkaPort, grpcPort := testport.Address(t), testport.Address(t)
	up := startUp(t, t.TempDir(), "--shards", "1", "--tls-cert", m.cert, "--tls-key", m.key, "--tls-client-ca", clients, "--kafka", kafkaPort, "--otlp-grpc", grpcPort)
	cli(t, "one\n", with([]string{"append", "s", "--server", up.url}, m.callingFlags...)...).want(t, exitOK)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	req, err := http.NewRequestWithContext(ctx, http.MethodGet, up.url+"/v1/streams/s/rows?follow=true", http.NoBody)
	stopOnError(t, err)
	follow, err := m.client(t, true).Do(req)
	stopOnError(t, err)
	defer func() { _ = follow.Body.Close() }()

	cfg, err := tlsfiles.Client{CA: m.ca.File, Cert: m.myCert, Key: m.myKey}.TLS()
	stopOnError(t, err)
	session, err := (&tls.Dialer{Config: cfg}).DialContext(ctx, "tcp", kafkaPort)
	stopOnError(t, err)
	context.AfterFunc(ctx, func() { _ = session.Close() })
	_, err = session.Write(kmsg.NewRequestFormatter().AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 1))
	stopOnError(t, err)
	_, err = session.Read(make([]byte, 1))
	stopOnError(t, err)

	conn, err := grpc.NewClient(grpcPort, grpc.WithTransportCredentials(credentials.NewTLS(cfg)))
	stopOnError(t, err)
	check := func() error {
		_, err := healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{})
		return err
	}
	stopOnError(t, check())

	stopOnError(t, os.WriteFile(clients, nil, 0o600))
	for name, open := range map[string]io.Reader{"the follow": follow.Body, "the Kafka session": session} {
		if _, err := io.Copy(io.Discard, open); ctx.Err() != nil {
			t.Errorf("%s outlived its CA: %v", name, err)
		}
	}
	if err := check(); status.Code(err) != grpccodes.Unauthenticated {
		t.Errorf("gRPC after the removal: %v", err)
	}
	stopOnError(t, conn.Close())
	up.end(t)
}
