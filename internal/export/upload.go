package export

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/objstore"
)

// The parts in flight take at most 24 MiB, and each upload fills another one.
const (
	uploadPartBytes   = 6 << 20
	uploadConcurrency = 4
	// abortTimeout keeps an unreachable store from delaying the exit.
	abortTimeout = 5 * time.Second
)

// upload uses the driver, because an objstore.Writer cannot leave its completion to another process.
type upload struct {
	bucket   *bucket
	name, id string

	ctx     context.Context // ends when a part fails
	sending *errgroup.Group
	parts   []*uploadPart // each belongs to its goroutine until sending has ended
	buffer  []byte
}

func (b *bucket) stage(ctx context.Context, name string) (stagingWriter, error) {
	u := &upload{bucket: b, name: name}
	err := retry(ctx, func(ctx context.Context) (err error) {
		u.id, err = b.store.Driver().CreateUpload(ctx, name, nil)
		return err
	})
	if err != nil {
		return nil, err
	}
	u.sending, u.ctx = errgroup.WithContext(ctx)
	return u, nil
}

func (u *upload) Write(p []byte) (written int, _ error) {
	for written < len(p) {
		if u.ctx.Err() != nil {
			return written, context.Cause(u.ctx)
		}
		if u.buffer == nil && len(u.parts) > 0 { // the first part grows, because most partitions are small
			u.buffer = u.emptyBuffer()
		}
		n := min(len(p)-written, u.bucket.partBytes-len(u.buffer))
		if needed := len(u.buffer) + n; needed > cap(u.buffer) {
			u.buffer = append(make([]byte, 0, min(4*needed, u.bucket.partBytes)), u.buffer...)
		}
		u.buffer = append(u.buffer, p[written:written+n]...)
		written += n
		if len(u.buffer) == u.bucket.partBytes {
			u.sendBuffer()
		}
	}
	return written, nil
}

func (u *upload) emptyBuffer() []byte {
	select {
	case buffer := <-u.bucket.spare:
		return buffer[:0]
	default:
		return make([]byte, 0, u.bucket.partBytes)
	}
}

func (u *upload) sendBuffer() {
	body, part := u.buffer, &uploadPart{Size: int64(len(u.buffer))}
	u.buffer, u.parts = nil, append(u.parts, part)
	number := len(u.parts)
	full := len(body) == u.bucket.partBytes
	if full {
		u.bucket.fullParts <- struct{}{}
	}
	u.sending.Go(func() error {
		if full {
			defer func() { <-u.bucket.fullParts }()
		}
		attempts := 0
		err := retry(u.ctx, func(ctx context.Context) error {
			attempts++
			sent, err := u.bucket.store.Driver().UploadPart(ctx, u.name, u.id, number, bytes.NewReader(body), part.Size)
			if err == nil && sent.ETag == "" {
				return fmt.Errorf("%w: part %d has no ETag", objstore.ErrUnavailable, number)
			}
			part.ETag = sent.ETag
			return err
		})
		if err != nil {
			return err
		}
		if full && attempts == 1 { // a failed attempt's connection may still be reading the body
			select {
			case u.bucket.spare <- body:
			default:
			}
		}
		return nil
	})
}

func (u *upload) finish() (staged, error) {
	if len(u.buffer) > 0 {
		u.sendBuffer()
	}
	if err := u.sending.Wait(); err != nil {
		return staged{}, err
	}
	file := staged{ID: u.id}
	for _, part := range u.parts {
		file.Parts = append(file.Parts, *part)
		file.Size += part.Size
	}
	return file, nil
}

func (u *upload) abort() {
	_ = u.sending.Wait() // the caller already has an error
	ctx, cancel := context.WithTimeout(context.WithoutCancel(u.ctx), abortTimeout)
	defer cancel()
	_ = u.bucket.discard(ctx, u.name, u.id)
}

// retry repeats a driver call with a Store's default limits.
func retry(ctx context.Context, call func(context.Context) error) error {
	for attempt := 1; ctx.Err() == nil; attempt++ {
		callCtx, cancel := context.WithTimeout(ctx, objstore.DefaultCallTimeout)
		err := call(callCtx)
		cancel()
		temporary := errors.Is(err, objstore.ErrUnavailable) || errors.Is(err, objstore.ErrAmbiguous) || errors.Is(err, context.DeadlineExceeded)
		pause := objstore.Backoff(attempt, objstore.DefaultBackoff, objstore.MaxBackoff, err)
		if !temporary || attempt == objstore.DefaultAttempts || pause > objstore.MaxRetryAfter {
			return err
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}
