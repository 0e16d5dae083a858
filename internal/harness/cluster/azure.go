//go:build unix

package cluster

import (
	"context"
	"os"

	"github.com/strandline/strandline/internal/harness/azurite"
	"github.com/strandline/strandline/internal/harness/faultproxy"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/azurestore"
)

// startAzurite serves the bucket behind the same proxy and gate as MinIO. The driver bypasses them.
func (s *Site) startAzurite(ctx context.Context) (objstore.Driver, error) {
	server, err := azurite.Start(ctx, s.dir)
	if err != nil {
		return nil, err
	}
	s.closers = append(s.closers, server.Stop)
	if _, err := server.Client.CreateContainer(ctx, BucketName, nil); err != nil {
		return nil, err
	}
	if s.proxy, err = faultproxy.Start(faultproxy.Config{Upstream: "http://" + server.Address}); err != nil {
		return nil, err
	}
	s.closers = append(s.closers, s.proxy.Close)
	if s.bucketGate, err = OpenGate(s.proxy.Endpoint()); err != nil {
		return nil, err
	}
	s.closers = append(s.closers, s.bucketGate.Close)
	const path = BucketName + "/" + prefix
	s.storeURL = azurite.URL(s.bucketGate.Address(), path)
	s.env = append(s.env, azurite.KeyVariable+"="+azurite.Key)
	if err := os.Setenv(azurite.KeyVariable, azurite.Key); err != nil {
		return nil, err
	}
	return azurestore.Open(ctx, azurite.URL(server.Address, path))
}
