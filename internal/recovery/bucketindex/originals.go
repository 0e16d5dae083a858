package bucketindex

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/strandline/strandline/internal/recovery/snapshot"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// keptRecords is a snapshot.Keeper that holds the records of the latest round in memory.
type keptRecords struct {
	mu     sync.Mutex
	bodies map[snapshot.Object][]byte
}

func (k *keptRecords) Admit(context.Context, *snapshot.Snapshot) error {
	k.bodies = map[snapshot.Object][]byte{}
	return nil
}

func (*keptRecords) Has(o snapshot.Object) bool { return onlyForWriters(o.Key) }

func (k *keptRecords) Keep(_ context.Context, o snapshot.Object, body []byte) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.bodies[o] = body
	return nil
}

// onlyForWriters selects the producer tables, which can be large and which no read needs.
func onlyForWriters(key string) bool { return strings.HasPrefix(key, segment.ProducersPrefix) }

// originals is the snapshot.Contents of a deployment's own buckets.
type originals struct {
	source *snapshot.Source
	kept   map[snapshot.Object][]byte

	changed atomic.Bool // an object was deleted or replaced
	indexed atomic.Bool // the rebuild has ended
}

func (c *originals) Get(ctx context.Context, o *snapshot.Object, r objstore.Range) (io.ReadCloser, objstore.Info, error) {
	if body, kept := c.kept[*o]; kept {
		offset, length, err := r.Resolve(int64(len(body)))
		if err != nil {
			return nil, objstore.Info{}, err
		}
		return io.NopCloser(bytes.NewReader(body[offset : offset+length])), infoOf(o), nil
	}
	body, info, err := c.source.Store(*o).CountedDriver().Get(ctx, o.Key, r, o.ETag)
	gone := errors.Is(err, objstore.ErrNotFound) || errors.Is(err, objstore.ErrPrecondition)
	if !gone {
		return body, info, err
	}
	if c.indexed.Load() {
		return nil, objstore.Info{}, outdated(o, "its live rows are in newer objects")
	}
	c.changed.Store(true)
	return nil, objstore.Info{}, &objstore.Error{Op: string(objstore.OpGet), Key: o.Key, Kind: objstore.ErrNotFound}
}

// Head describes an object as it was listed.
func (*originals) Head(_ context.Context, o *snapshot.Object) (objstore.Info, error) {
	return infoOf(o), nil
}

func (c *originals) Capabilities(bucket int) objstore.Capabilities {
	return c.source.Store(snapshot.Object{Bucket: bucket}).Capabilities()
}

func infoOf(o *snapshot.Object) objstore.Info {
	return objstore.Info{Key: o.Key, Size: o.Size, ETag: o.ETag}
}

// outdated is not objstore.ErrNotFound, which a reader would report as lost rows.
func outdated(o *snapshot.Object, reason string) error {
	return &objstore.Error{Op: string(objstore.OpGet), Key: o.Key, Kind: objstore.ErrUnavailable, Err: fmt.Errorf("%w; %s", ErrOutdated, reason)}
}
