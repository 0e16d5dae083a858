package gcsstore

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/internal/s3wire"
)

const opOpen objstore.Op = "open"

// Driver is an objstore.Driver. It is safe for concurrent use.
type Driver struct {
	objstore.Defaults

	transport *s3wire.Transport
	endpoint  string
	space     s3wire.Space
	tokens    *tokenCache // nil for an emulator
	rewrites  rewriteLimit
}

// Open lists one key, so that wrong credentials or a missing bucket are reported at once.
func Open(ctx context.Context, cfg Config) (*Driver, error) {
	d, err := Dial(ctx, cfg)
	if err != nil {
		return nil, err
	}
	err = s3wire.Reach(ctx, func() error { return d.checkBucket(ctx, call{op: objstore.OpList}) })
	if err != nil {
		return nil, errors.Join(fmt.Errorf("opening %s: %w", d.Name(), err), d.Close())
	}
	return d, nil
}

// Dial makes no request. The first call looks up the credentials.
func Dial(_ context.Context, cfg Config) (*Driver, error) {
	space, err := cfg.validSpace()
	if err != nil {
		return nil, s3wire.Invalid(opOpen, "", err)
	}
	transport, err := s3wire.NewTransport(s3wire.Options{CAFile: cfg.CAFile, Plain: cfg.isEmulator()})
	if err != nil {
		return nil, s3wire.Invalid(opOpen, "", err)
	}
	d := &Driver{transport: transport, endpoint: cfg.endpoint(), space: space, rewrites: rewriteLimit{interval: rewriteInterval}}
	switch {
	case cfg.isEmulator():
	case cfg.Credentials != nil:
		d.tokens = newTokenCache(suppliedTokens(cfg.Credentials))
	default:
		d.tokens = newTokenCache(defaultTokens(transport))
	}
	return d, nil
}

// Capabilities are the same for every bucket.
func (*Driver) Capabilities() objstore.Capabilities {
	return objstore.Capabilities{OrderedList: true, StartAfter: true, ConditionalComplete: true, ListUploads: true, MaxDeleteSet: maxBatch}
}

// Name is the store's URL.
func (d *Driver) Name() string {
	if d.endpoint == googleEndpoint {
		return "gs://" + d.space.Path()
	}
	return "gs://" + d.space.Path() + "?endpoint=" + d.endpoint
}

// Close drops the idle connections.
func (d *Driver) Close() error {
	d.transport.Close()
	return nil
}
