package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/internal/bucket/objcopy"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/internal/recovery/snapshot"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

var errCorruptSource = errors.New("invalid in the source")

// corruptSource marks an error of decoding as the source's damage, and returns any other unchanged.
func corruptSource(err error) error {
	if objread.IsDamaged(err) {
		return fmt.Errorf("%w: %w", errCorruptSource, err)
	}
	return err
}

// recordChecker verifies an object without rows while it is copied.
type recordChecker struct {
	object   snapshot.Object
	decoding *sync.Mutex
	body     bytes.Buffer
}

func (c *recordChecker) Write(piece []byte) (int, error) {
	if c.object.Size > snapshot.MaxRecordBytes {
		return 0, fmt.Errorf("%w: it is too large for a record", errCorruptSource)
	}
	return c.body.Write(piece)
}

func (c *recordChecker) Close() error {
	c.decoding.Lock()
	defer c.decoding.Unlock()
	return corruptSource(snapshot.CheckRecord(c.object, c.body.Bytes()))
}

// receivedEnd is the last bytes of an object, as an objread.Store.
type receivedEnd struct {
	bytes []byte
	size  int64
}

func (e receivedEnd) ReadSuffix(_ context.Context, _ string, n int64) ([]byte, objstore.Info, error) {
	return e.bytes[max(int64(len(e.bytes))-n, 0):], objstore.Info{Size: e.size}, nil
}

// sourceFooter returns an object's footer. It makes no request if first is the whole object.
func (r *Runner) sourceFooter(ctx context.Context, o snapshot.Object, first []byte) (*segment.Footer, error) {
	return footerAt(ctx, r.source.Store(o), o.Key, o, first)
}

// footerAt is sourceFooter for an object that is stored under any key.
func footerAt(ctx context.Context, store *objstore.Store, key string, o snapshot.Object, first []byte) (*segment.Footer, error) {
	var from objread.Store = store
	if int64(len(first)) == o.Size {
		from = receivedEnd{first, o.Size}
	}
	tail, err := objread.Footer(ctx, from, objread.Object{Key: key, Identity: objread.StoredAt(o.Parsed())})
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, objcopy.ErrGone
	}
	return tail.Footer, corruptSource(err)
}

// chunkChecker verifies every byte of a slot, a stream object or a pack while it is copied.
type chunkChecker struct {
	readFooter func(first []byte) (*segment.Footer, error) // nil once chunks is set
	chunks     []segment.Chunk                             // those that have not ended
	offset     int64
	sum        xxhash.Digest // of the current chunk
	tail       []byte        // the bytes after the last chunk
}

func (c *chunkChecker) Write(piece []byte) (int, error) {
	if c.readFooter != nil {
		footer, err := c.readFooter(piece)
		if err != nil {
			return 0, err
		}
		c.chunks, c.readFooter = footer.Chunks, nil
	}
	rest := piece
	for len(rest) > 0 && len(c.chunks) > 0 {
		chunk := &c.chunks[0]
		if c.offset == chunk.Offset {
			c.sum.Reset()
		}
		end := chunk.Offset + chunk.Stored
		n := min(int64(len(rest)), end-c.offset)
		_, _ = c.sum.Write(rest[:n]) // it cannot fail
		rest, c.offset = rest[n:], c.offset+n
		if c.offset < end {
			break
		}
		if c.sum.Sum64() != chunk.Sum {
			return 0, fmt.Errorf("%w: the chunk at byte %d does not match its checksum", errCorruptSource, chunk.Offset)
		}
		c.chunks = c.chunks[1:]
	}
	c.tail = append(c.tail, rest...)
	return len(piece), nil
}

// Close verifies the footer that was copied, which another request may have returned.
func (c *chunkChecker) Close() error {
	length := int64(len(c.tail))
	_, err := objread.Footer(context.Background(), receivedEnd{c.tail, c.offset + length}, objread.Object{TailBytes: length})
	if err != nil {
		return fmt.Errorf("%w: it does not end with a valid footer", errCorruptSource)
	}
	return nil
}
