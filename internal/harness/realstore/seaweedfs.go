//go:build unix

package realstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"

	"github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/internal/harness/effort"
)

// SeaweedFS is the test binary's SeaweedFS server. The test must not stop it.
func SeaweedFS(t testing.TB) *Server {
	t.Helper()
	effort.OtherStores(t)
	return sharedServer(t, KindSeaweedFS)
}

// OldSeaweedFS returns the path of the weed that 0.6.0's Compose file ran, or skips the test under -short.
func OldSeaweedFS(t testing.TB) string {
	t.Helper()
	if testing.Short() {
		t.Skip("needs an old SeaweedFS")
	}
	root, err := repoRoot()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), filepath.Join(root, "tools", "seaweedfs", "install-old"), filepath.Join(userCache, "strandline"))
	var log bytes.Buffer
	cmd.Stderr = &log
	path, err := cmd.Output()
	if err != nil {
		t.Fatalf("installing the old SeaweedFS: %v\n%s", err, &log)
	}
	return strings.TrimSpace(string(path))
}

// SeaweedFSPorts returns the flags of weed server that serve S3 at endpoint, and move its seven
// other listeners to free ports.
func SeaweedFSPorts(endpoint string) ([]string, error) {
	_, port, err := net.SplitHostPort(endpoint)
	if err != nil {
		return nil, err
	}
	others := []string{"s3.port.grpc", "master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port", "filer.port.grpc"}
	first, err := child.ReserveRange(len(others))
	if err != nil {
		return nil, err
	}
	flags := []string{"-s3.port=" + port, "-s3.localSocket=s3.sock", "-filer.localSocket=filer.sock"}
	for i, name := range others {
		flags = append(flags, fmt.Sprintf("-%s=%d", name, first.Port+i))
	}
	return flags, nil
}

func (s *Server) seaweedFSArguments() []string {
	return append([]string{
		"server", "-s3", "-dir=data", "-ip=127.0.0.1", "-master.peers=none", "-master.telemetry=false", "-s3.port.iceberg=0", "-s3.port.lance=0",
		"-volume.max=1000", // each bucket takes seven
		"-volume.preStopSeconds=0", "-volume.minFreeSpace=0",
	}, s.portFlags...)
}

// awaitWritable writes and deletes one object. SeaweedFS reports that it is healthy before it can
// store data, and creates a bucket's volumes during the first write. A driver would abandon that
// slow request, which the server could then apply at any later point of a test.
func awaitWritable(ctx context.Context, client *minio.Client, bucket string) error {
	const key = "first-write"
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	var last error
	err := child.Poll(ctx, readyTimeout, "SeaweedFS accepts a write", func() (bool, error) {
		_, last = client.PutObject(ctx, bucket, key, strings.NewReader(key), int64(len(key)), minio.PutObjectOptions{})
		return last == nil, nil
	})
	if err != nil {
		return errors.Join(err, last)
	}
	return client.RemoveObject(ctx, bucket, key, minio.RemoveObjectOptions{})
}
