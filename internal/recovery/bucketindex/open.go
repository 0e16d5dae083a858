package bucketindex

import (
	"context"
	"errors"

	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/server/memlimit"
)

// Location names a deployment's buckets or a backup.
type Location struct {
	// Config has the buckets and the credentials. Its catalog and cache are not used.
	node.Config
	// Backup is a URL. If it is set, Choice selects the snapshot.
	Backup string
	Choice backup.Choice
}

// Open opens the stores at a location and indexes them. The index closes them.
func Open(ctx context.Context, l Location, o Options) (*Index, error) {
	o.Store = memlimit.Current().Store()
	if l.Backup != "" {
		return openBackup(ctx, l, o)
	}
	buckets, err := node.OpenWithoutCatalog(ctx, l.Config, node.ModeIndex)
	if err != nil {
		return nil, err
	}
	x, err := OfBuckets(ctx, buckets.Classes, o)
	if err != nil {
		return nil, errors.Join(err, buckets.Close())
	}
	x.OnClose(buckets.Close)
	return x, nil
}

func openBackup(ctx context.Context, l Location, o Options) (*Index, error) {
	d, err := backup.OpenURL(ctx, l.Backup, l.Credentials, node.ModeIndex)
	if err != nil {
		return nil, err
	}
	m, err := d.Choose(ctx, l.Choice)
	if err != nil {
		return nil, errors.Join(err, d.Store.Close())
	}
	x, err := OfBackup(ctx, d, m, o)
	if err != nil {
		return nil, errors.Join(err, d.Store.Close())
	}
	x.OnClose(d.Store.Close)
	return x, nil
}
