package objcopy

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"sync"

	"github.com/strandline/strandline/objstore"
)

const (
	// wholeLimit is the largest object that is copied with one GET and one PUT.
	wholeLimit = 16 << 20
	pieceSize  = 3 << 20
	readAhead  = 6
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	pieces     = sync.Pool{New: func() any { return new([pieceSize]byte) }}
)

// readWhole reads the wanted version with one request.
func readWhole(ctx context.Context, store *objstore.Store, want objstore.Info) ([]byte, objstore.Info, error) {
	body, got, err := store.ReadAll(ctx, want.Key, want.Size)
	if errors.Is(err, objstore.ErrInvalid) {
		// A version that is larger than the limit also gives this error.
		current, headErr := store.Head(ctx, want.Key)
		err = errors.Join(checkVersion(want, current, headErr), err)
		return nil, got, err
	}
	return body, got, checkVersion(want, got, err)
}

// checkVersion classifies the outcome of a read.
func checkVersion(want, got objstore.Info, err error) error {
	switch {
	case errors.Is(err, objstore.ErrNotFound):
		return fmt.Errorf("%w: %w", ErrGone, err)
	case errors.Is(err, objstore.ErrRange):
		return fmt.Errorf("%w: %w", ErrChanged, err)
	case err != nil:
		return err
	case got.Size != want.Size:
		return fmt.Errorf("%w: it has %d bytes instead of %d", ErrChanged, got.Size, want.Size)
	case want.ETag != "" && got.ETag != want.ETag:
		return ErrChanged
	}
	return nil
}

type pieceRead struct {
	buffer *[pieceSize]byte
	size   int64
	info   objstore.Info
	done   chan error
}

// readPieces downloads ranges in parallel and visits them in order. All are of one version.
func (c *Copier) readPieces(ctx context.Context, store *objstore.Store, want objstore.Info, visit func(objstore.Info, []byte) error) error {
	var readers sync.WaitGroup
	defer readers.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var queue []*pieceRead
	for next := int64(0); next < want.Size || len(queue) > 0; queue = queue[1:] {
		for ; next < want.Size && len(queue) < min(readAhead, c.opts.Concurrency); next += pieceSize {
			offset := next
			piece := &pieceRead{size: min(pieceSize, want.Size-offset), done: make(chan error, 1)}
			piece.buffer, _ = pieces.Get().(*[pieceSize]byte)
			queue = append(queue, piece)
			readers.Go(func() {
				var err error
				piece.info, err = store.ReadInto(ctx, want.Key, offset, piece.buffer[:piece.size])
				piece.done <- err
			})
		}
		piece := queue[0]
		readErr := <-piece.done
		if err := checkVersion(want, piece.info, readErr); err != nil {
			return err
		}
		want.ETag = piece.info.ETag
		if err := visit(piece.info, piece.buffer[:piece.size]); err != nil {
			return err
		}
		pieces.Put(piece.buffer)
	}
	return nil
}

// Checksum reads one version of an object and returns its CRC-32C. The object is named as in Job.Source.
func (c *Copier) Checksum(ctx context.Context, store *objstore.Store, object objstore.Info) (uint32, error) {
	sum := crc32.New(castagnoli)
	err := c.Download(ctx, store, object, sum)
	return sum.Sum32(), err
}

// Download writes one version of an object to w. The object is named as in Job.Source.
func (c *Copier) Download(ctx context.Context, store *objstore.Store, object objstore.Info, w io.Writer) error {
	release, err := c.reserve(ctx, min(object.Size, readAhead*pieceSize))
	if err != nil {
		return err
	}
	defer release()
	if object.Size <= wholeLimit {
		body, _, err := readWhole(ctx, store, object)
		if err == nil {
			_, err = w.Write(body)
		}
		return err
	}
	return c.readPieces(ctx, store, object, func(_ objstore.Info, piece []byte) error {
		_, err := w.Write(piece)
		return err
	})
}

// reserve waits for memory. A request above the budget runs alone.
func (c *Copier) reserve(ctx context.Context, size int64) (release func(), err error) {
	size = min(max(size, 0), memoryBudget-requestMemory) + requestMemory
	return func() { c.memory.Release(size) }, c.memory.Acquire(ctx, size)
}
