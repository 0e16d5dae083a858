//go:build unix

package s3test

import (
	"context"
	"io"
	"sync"

	"github.com/strandline/strandline/objstore"
)

// inPairs lets two writes at a time compete for a key. SeaweedFS admits one waiting write every
// two seconds, so races of 16 would take minutes and exceed the tests' timeouts.
type inPairs struct {
	objstore.Driver
	writing sync.Map // a semaphore for each key
}

func openInPairs(open Opener) Opener {
	return func(to Target) (objstore.Driver, error) {
		d, err := open(to)
		if err != nil {
			return nil, err
		}
		return &inPairs{Driver: d}, nil
	}
}

func (d *inPairs) enter(key string) (leave func()) {
	stored, _ := d.writing.LoadOrStore(key, make(chan struct{}, 2))
	semaphore := stored.(chan struct{})
	semaphore <- struct{}{}
	return func() { <-semaphore }
}

func (d *inPairs) Put(ctx context.Context, key string, body io.ReadSeeker, size int64, opts objstore.PutOptions) (objstore.Info, error) {
	defer d.enter(key)()
	return d.Driver.Put(ctx, key, body, size, opts)
}

func (d *inPairs) Complete(ctx context.Context, key, id string, parts []objstore.Part, opts objstore.PutOptions) (objstore.Info, error) {
	defer d.enter(key)()
	return d.Driver.Complete(ctx, key, id, parts, opts)
}
