package gcsstore

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/objstore"
)

// The pauses of a cleanup request triple, and together outlast rewriteInterval, which also applies to deletes.
const (
	cleanupAttempts = 4
	cleanupPause    = 100 * time.Millisecond
	cleanupTimeout  = 10 * time.Second
)

// cleanUp deletes temporary objects of an upload that has ended, even if ctx has too. A failure must
// not change the upload's outcome; ListUploads then reports what is left, and Abort deletes it.
func (d *Driver) cleanUp(ctx context.Context, keys []string) {
	for batch := range slices.Chunk(keys, maxBatch) {
		err := retryCleanup(context.WithoutCancel(ctx), func(ctx context.Context) error { return d.deleteBatch(ctx, batch) })
		if err != nil {
			return
		}
	}
}

// retryCleanup is the exception to one attempt per call: no caller retries an upload that was published.
func retryCleanup(ctx context.Context, attempt func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, cleanupTimeout)
	defer cancel()
	for n, pause := 1, cleanupPause; ; n, pause = n+1, 3*pause {
		isLast := n == cleanupAttempts
		err := attempt(objstore.WithRetryExpected(ctx, !isLast))
		if isLast || !isTransient(err) {
			return err
		}
		if wakeup.Sleep(ctx, max(pause, objstore.RetryAfter(err))) != nil {
			return err
		}
	}
}

func isTransient(err error) bool {
	return errors.Is(err, objstore.ErrUnavailable) || errors.Is(err, objstore.ErrAmbiguous) || errors.Is(err, objstore.ErrConflict)
}

// deleteBatch returns the first failure.
func (d *Driver) deleteBatch(ctx context.Context, keys []string) error {
	results, err := d.Delete(ctx, keys)
	for _, r := range results {
		err = cmp.Or(err, r.Err)
	}
	return err
}
