package objcopy

import (
	"bytes"
	"context"
	"errors"

	"github.com/strandline/strandline/objstore"
)

// compare checks the destination's object against the version that was read. A checksum detects damage
// to a new copy. It cannot identify another writer's object, because all records of one length that
// end in their own CRC-32C have the same checksum.
func (t *transfer) compare(ctx context.Context) error {
	if t.result.Existed {
		job := t.job
		job.Source = t.result.Source
		return t.Compare(ctx, job)
	}
	sum, err := t.Checksum(ctx, t.job.To, objstore.Info{Key: t.job.Key, Size: t.job.Source.Size})
	return judgeCopy(sum == t.result.CRC32C, err)
}

// Compare returns ErrDiffers unless the destination holds the source's bytes. It writes nothing.
func (c *Copier) Compare(ctx context.Context, job Job) error {
	release, err := c.reserve(ctx, min(2*job.Source.Size, (readAhead+1)*pieceSize))
	if err != nil {
		return err
	}
	defer release()
	copied := objstore.Info{Key: job.Key, Size: job.Source.Size}
	if copied.Key == "" {
		copied.Key = job.Source.Key
	}
	var offset int64
	comparePiece := func(_ objstore.Info, want []byte) error {
		got, info, err := job.To.ReadRange(ctx, copied.Key, offset, int64(len(want)))
		offset += int64(len(want))
		return judgeCopy(bytes.Equal(got, want), checkVersion(copied, info, err))
	}
	if job.Source.Size > pieceSize {
		return c.readPieces(ctx, job.From, job.Source, comparePiece)
	}
	body, source, err := readWhole(ctx, job.From, job.Source)
	if err != nil {
		return err
	}
	return comparePiece(source, body)
}

// judgeCopy classifies a read of the destination, so that its faults are not reported as the source's.
func judgeCopy(same bool, err error) error {
	if errors.Is(err, ErrGone) || errors.Is(err, ErrChanged) || (err == nil && !same) {
		return ErrDiffers
	}
	return err
}
