package producerwindow

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// maxCheckpointBytes is several times what the default limits allow.
const maxCheckpointBytes = 512 << 20

// Key is the key of a chain's checkpoint.
func Key(chain segment.Chain) string {
	return segment.Key{Kind: segment.KeyProducerWindow, Chain: chain}.String()
}

// Read returns a chain's checkpoint, and its ETag. The table is empty if there is none, and after a structural error.
func Read(ctx context.Context, store *objstore.Store, chain segment.Chain) (_ *Table, _ Position, etag string, _ error) {
	body, info, err := store.ReadAll(ctx, Key(chain), maxCheckpointBytes)
	if errors.Is(err, objstore.ErrNotFound) {
		return &Table{}, Position{}, "", nil
	}
	if err != nil {
		return nil, Position{}, "", fmt.Errorf("read the producer checkpoint: %w", err)
	}
	t, at, err := Decode(body)
	if err != nil {
		return &Table{}, Position{}, info.ETag, segment.InFile(err, Key(chain), 0)
	}
	return t, at, info.ETag, nil
}

// ReadPosition reads only a checkpoint's header. A missing or corrupt one covers nothing.
func ReadPosition(ctx context.Context, store *objstore.Store, chain segment.Chain) (_ Position, etag string, _ error) {
	header, info, err := store.ReadRange(ctx, Key(chain), 0, int64(headerBytes))
	if errors.Is(err, objstore.ErrRange) {
		info, err = store.Head(ctx, Key(chain))
	}
	if errors.Is(err, objstore.ErrNotFound) {
		return Position{}, "", nil
	}
	if err != nil {
		return Position{}, "", fmt.Errorf("read the producer checkpoint: %w", err)
	}
	_, at, _ := decodeHeader(header)
	return at, info.ETag, nil
}

// Write stores a checkpoint whose appends are all published. It never replaces one that covers more,
// because the slots before that one may be deleted.
func Write(ctx context.Context, store *objstore.Store, chain segment.Chain, body []byte) error {
	_, at, err := decodeHeader(body)
	if err != nil {
		return err
	}
	stored, etag, err := ReadPosition(ctx, store, chain)
	if err != nil || stored.Next > at.Next {
		return err
	}
	if _, err := store.PutIfMatch(ctx, Key(chain), body, etag); err != nil {
		return fmt.Errorf("write the producer checkpoint: %w", err)
	}
	return nil
}
