package objcopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"

	"github.com/strandline/strandline/objstore"
)

const (
	// With these sizes, two large objects fit the memory budget together.
	partSize      = 8 << 20
	partsInFlight = 4
	maxParts      = 10_000
)

// Copy copies one object. If the destination already has the key, it compares the two instead.
func (c *Copier) Copy(ctx context.Context, job Job) (Result, error) {
	job.Key = cmp.Or(job.Key, job.Source.Key)
	t := transfer{Copier: c, job: job}
	err := t.run(ctx)
	c.opts.Meter.Advance(1, job.Source.Size-t.counted)
	if err != nil {
		return t.result, fmt.Errorf("copy %s from %s to %s: %w", job.Source.Key, job.From.Name(), job.To.Name(), err)
	}
	return t.result, nil
}

// transfer is the state of one Copy.
type transfer struct {
	*Copier
	job       Job
	result    Result
	inspector io.WriteCloser
	counted   int64 // bytes that the meter has seen
}

func (t *transfer) run(ctx context.Context) error {
	send := t.sendWhole
	if t.job.Source.Size > wholeLimit && t.job.To.Capabilities().ConditionalComplete {
		send = t.sendParts
	}
	err := send(ctx)
	if errors.Is(err, objstore.ErrExists) {
		t.result.Existed = true
		return t.compare(ctx)
	}
	if err != nil || !t.opts.ReadBack {
		return err
	}
	return t.compare(ctx)
}

func (t *transfer) sendWhole(ctx context.Context) error {
	release, err := t.reserve(ctx, t.job.Source.Size)
	if err != nil {
		return err
	}
	defer release()
	body, source, err := readWhole(ctx, t.job.From, t.job.Source)
	if err != nil {
		return err
	}
	meta := t.begin(source)
	if err := t.observe(body); err != nil {
		return err
	}
	if err := t.accept(); err != nil {
		return err
	}
	_, err = t.job.To.PutOnce(ctx, t.job.Key, body, meta)
	return err
}

func (t *transfer) sendParts(ctx context.Context) error {
	part := max(partSize, t.job.To.Capabilities().MinPart, t.job.Source.Size/maxParts+1)
	uploader, err := t.uploader(t.job.To, part)
	if err != nil {
		return err
	}
	release, err := t.reserve(ctx, readAhead*pieceSize+min(t.job.Source.Size+part, (partsInFlight+1)*part))
	if err != nil {
		return err
	}
	defer release()
	var upload *objstore.Writer
	err = t.readPieces(ctx, t.job.From, t.job.Source, func(source objstore.Info, piece []byte) error {
		if upload == nil {
			upload = uploader.NewWriter(ctx, t.job.Key, objstore.UploadOptions{Meta: t.begin(source), Concurrency: t.opts.Concurrency})
		}
		if _, err := upload.Write(piece); err != nil {
			return err
		}
		t.counted += int64(len(piece))
		t.opts.Meter.Advance(0, int64(len(piece)))
		return t.observe(piece)
	})
	if upload == nil {
		return err
	}
	if err == nil {
		err = t.accept()
	}
	if err != nil {
		return errors.Join(err, upload.Abort())
	}
	_, err = upload.Commit()
	return err
}

// uploader returns the destination with another part size. It is kept so that its buffers are reused.
func (c *Copier) uploader(to *objstore.Store, part int64) (*objstore.Store, error) {
	store, err := objstore.New(to.CountedDriver(), objstore.Config{PartSize: part, Concurrency: partsInFlight})
	if err != nil || part != partSize {
		return store, err
	}
	kept, _ := c.uploaders.LoadOrStore(to, store)
	store, _ = kept.(*objstore.Store)
	return store, nil
}

// begin records the version that is being read, and returns the copy's metadata.
func (t *transfer) begin(source objstore.Info) map[string]string {
	t.result.Source = source
	if t.job.Inspect != nil {
		t.inspector = t.job.Inspect(source)
	}
	meta := map[string]string{}
	maps.Copy(meta, source.Meta)
	delete(meta, objstore.MetaNonce)
	if t.job.Meta != nil {
		t.job.Meta(meta)
	}
	return meta
}

func (t *transfer) observe(piece []byte) error {
	t.result.CRC32C = crc32.Update(t.result.CRC32C, castagnoli, piece)
	if t.inspector == nil {
		return nil
	}
	_, err := t.inspector.Write(piece)
	return err
}

func (t *transfer) accept() error {
	if t.inspector != nil {
		if err := t.inspector.Close(); err != nil {
			return err
		}
	}
	if t.job.Accept == nil {
		return nil
	}
	return t.job.Accept(t.result)
}
