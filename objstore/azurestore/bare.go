package azurestore

import (
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"

	"github.com/strandline/strandline/objstore/internal/s3wire"
)

// Bare is the SDK's own client, which benchmarks compare the driver with.
type Bare struct {
	*s3wire.Counting
	Client *container.Client
	Prefix string // empty, or ends in a slash
}

// OpenBare takes the same URL and credentials as Open. It makes no request.
func OpenBare(url string) (*Bare, error) {
	cfg, err := parseURL(url)
	if err != nil {
		return nil, err
	}
	transport, err := s3wire.NewCounting(nil, cfg.caFile)
	if err != nil {
		return nil, err
	}
	account, err := newClient(cfg, transport)
	if err != nil {
		return nil, err
	}
	return &Bare{Counting: transport, Client: account.NewContainerClient(cfg.space.Bucket), Prefix: cfg.space.Full("")}, nil
}
