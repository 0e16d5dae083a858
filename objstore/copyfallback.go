package objstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"
)

// copyRetryAfter is how long range copies stay off after a refusal. They are tried again because
// the cause may be a policy that has since been corrected.
const copyRetryAfter = time.Hour

// refusesCopy reports whether the store rejected a copy that a read and an upload might replace.
// A failed precondition counts: SeaweedFS rejects the correct ETag of a multipart source. If the
// source did change or vanish, the read fails in the same way.
func refusesCopy(err error) bool {
	return errors.Is(err, ErrUnsupported) || errors.Is(err, ErrInvalid) || errors.Is(err, ErrDenied) || errors.Is(err, ErrPrecondition)
}

// uploadInstead reads and uploads a part that the store refused to copy. Its number and length,
// up to 5 GiB, are already fixed, so it is buffered in a temporary file. Only copies in flight
// take this path: later ranges are planned as ordinary parts.
func (w *Writer) uploadInstead(number int, src CopySource) (_ Part, err error) {
	// The store is only at fault if the whole range exists under this ETag.
	if _, err := w.s.readInto(w.partCtx, src.Key, src.Offset+src.Length-1, make([]byte, 1), src.ETag); err != nil {
		return Part{}, err
	}
	now := time.Now()
	w.s.copyRefused.Store(&now)

	file, err := os.CreateTemp("", "strandline-part-")
	if err != nil {
		return Part{}, w.bufferError(err)
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	if err := os.Remove(file.Name()); err != nil {
		return Part{}, w.bufferError(err)
	}
	if err := w.download(file, src); err != nil {
		return Part{}, err
	}
	var part Part
	err = w.retryPart(OpUploadPart, func(ctx context.Context) (err error) {
		part, err = w.s.driver.UploadPart(ctx, w.key, w.id, number, io.NewSectionReader(file, 0, src.Length), src.Length)
		return err
	})
	if err != nil {
		return Part{}, err
	}
	w.s.stats.bytesOut.Add(src.Length)
	w.notCopied.Add(src.Length)
	return w.sane(part, number, src.Length)
}

func (w *Writer) download(to io.Writer, src CopySource) error {
	buf := make([]byte, min(w.part, src.Length))
	for done := int64(0); done < src.Length; done += int64(len(buf)) {
		buf = buf[:min(w.part, src.Length-done)]
		if _, err := w.s.readInto(w.partCtx, src.Key, src.Offset+done, buf, src.ETag); err != nil {
			return err
		}
		if _, err := to.Write(buf); err != nil {
			return w.bufferError(err)
		}
	}
	return nil
}

func (w *Writer) bufferError(err error) error {
	return &Error{Op: string(OpCopyPart), Key: w.key, Kind: ErrUnavailable, Err: fmt.Errorf(
		"buffer a range that the store refused to copy: %w: check TMPDIR, or add range-copy=false to the store's URL", err)}
}
