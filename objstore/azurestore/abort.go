package azurestore

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/strandline/strandline/objstore"
)

// placeholderType marks the empty blob that displaces uncommitted blocks; see the package comment.
const placeholderType = "application/x-strandline-aborted"

func isPlaceholder(contentType string, size int64) bool {
	return contentType == placeholderType && size == 0
}

// Abort ends an upload, and removes its blocks unless an object or a live upload shares the key.
func (d *Driver) Abort(ctx context.Context, key, id string) error {
	if err := d.space.Check(objstore.OpAbort, key); err != nil {
		return err
	}
	d.aborted.add(id)
	uploads, err := d.stagedAt(ctx, key)
	if err != nil {
		return err
	}
	if uploads[id].live() {
		if err := d.mark(ctx, key, id, abortLabel); err != nil {
			return err
		}
		uploads[id][abortLabel] = 1
	}
	// After a crash from here on, ListUploads reports what is left, and the next Abort removes it.
	if len(uploads.liveIDs()) > 0 {
		return nil
	}
	err = d.clear(ctx, key, len(uploads) > 0)
	if errors.Is(err, objstore.ErrExists) || errors.Is(err, objstore.ErrPrecondition) {
		return nil // another write came first, and discarded the blocks
	}
	return err
}

// clear removes the blocks and the placeholder of a key without an object. An upload that begins at
// this moment can lose its blocks, and then fails at Complete.
func (d *Driver) clear(ctx context.Context, key string, hasBlocks bool) error {
	found, err := d.stat(ctx, key)
	if err != nil || found.isObject() {
		return err
	}
	placeholder := found.placeholder
	if hasBlocks {
		placeholder, err = d.putPlaceholder(ctx, key, placeholder)
	}
	if err != nil || placeholder == "" {
		return err
	}
	return d.deleteBlob(ctx, key, placeholder)
}

// putPlaceholder creates one, or replaces the one whose ETag is previous. It writes none
// in an immutable container, where it would block the key.
func (d *Driver) putPlaceholder(ctx context.Context, key, previous string) (etag string, _ error) {
	retention, _, err := d.retention(ctx)
	// A container's SAS token is always denied, and its holder must be able to remove rows too.
	if err != nil && !errors.Is(err, objstore.ErrDenied) {
		return "", err
	}
	if retention != "" {
		return "", nil
	}
	when := objstore.PutOptions{IfNoneMatch: previous == "", IfMatch: previous}
	return d.write(ctx, objstore.OpAbort, key, when, d.commit(key, nil, placeholderType, nil))
}

// recentAborts keeps this process from staging parts of an upload that it has just aborted.
// Forgetting one is safe, because Complete reads the block list.
type recentAborts struct {
	mu   sync.Mutex
	ids  [256]string
	next int
}

func (a *recentAborts) add(id string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.ids[a.next] = id
	a.next = (a.next + 1) % len(a.ids)
}

func (a *recentAborts) has(id string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Contains(a.ids[:], id)
}
