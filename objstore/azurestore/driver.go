package azurestore

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blockblob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/service"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/internal/s3wire"
)

// Driver is an objstore.Driver. It is safe for concurrent use.
type Driver struct {
	objstore.Defaults

	account   *service.Client
	container *container.Client
	transport *s3wire.Transport
	space     s3wire.Space
	name      string

	management *management // nil without a resource ID or a workload identity

	aborted   recentAborts
	versioned atomic.Pointer[bool] // whether the latest write created a version; nil before the first
	flat      atomic.Bool          // the account is known to have no hierarchical namespace
}

var _ objstore.Driver = (*Driver)(nil)

// Open opens an azblob:// URL with the credentials in the environment. It lists one key, so that
// wrong credentials and a missing container fail here.
func Open(ctx context.Context, url string) (*Driver, error) {
	d, err := dial(ctx, url)
	if err != nil {
		return nil, err
	}
	err = s3wire.Reach(ctx, func() error {
		if _, err := d.List(ctx, "", "", "", 1); err != nil {
			return err
		}
		return d.checkNamespace(ctx)
	})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("opening %s: %w", d.name, err), d.Close())
	}
	return d, nil
}

func dial(_ context.Context, url string) (*Driver, error) {
	cfg, err := parseURL(url)
	if err != nil {
		return nil, openError(objstore.ErrInvalid, err)
	}
	transport, err := s3wire.NewTransport(s3wire.Options{
		Concurrency: cfg.limits.Concurrency, CAFile: cfg.caFile, Plain: strings.HasPrefix(cfg.endpoint, "http://"),
	})
	if err != nil {
		return nil, openError(objstore.ErrInvalid, err)
	}
	account, err := newClient(cfg, transport)
	if err != nil {
		return nil, openError(objstore.ErrDenied, err)
	}
	management, err := newManagement(cfg, transport)
	if err != nil {
		return nil, openError(objstore.ErrDenied, err)
	}
	return &Driver{
		account: account, container: account.NewContainerClient(cfg.space.Bucket),
		transport: transport, space: cfg.space, name: cfg.name(), management: management,
	}, nil
}

func openError(kind, cause error) error { return failure("open", scheme, kind, cause) }

func (d *Driver) blob(key string) *blockblob.Client {
	return d.container.NewBlockBlobClient(d.space.Full(key))
}

// Capabilities are the same for every container.
func (d *Driver) Capabilities() objstore.Capabilities {
	return objstore.Capabilities{OrderedList: true, StartAfter: true, ConditionalComplete: true, ListUploads: true, MaxDeleteSet: maxBatch}
}

// Name is the store's URL without credentials.
func (d *Driver) Name() string { return d.name }

// Close drops the idle connections.
func (d *Driver) Close() error {
	d.transport.Close()
	return nil
}
