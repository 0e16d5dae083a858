package localtier

import (
	"bytes"
	"errors"

	"github.com/google/uuid"

	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// encodedSlot is a small slot that is compressed while the log syncs its segment. With a directory
// as the bucket, each of the two is a large part of an acknowledgement's time.
type encodedSlot struct {
	done   chan struct{} // closed once the rest is set
	parcel parcel
	object bytes.Buffer
	footer *segment.Footer
	err    error
}

// encodeAhead is the log's OnSealWritten.
func (s *shardLog) encodeAhead(path string, size int64) {
	if size > minQueuedEncode || s.window() > shortWindow {
		return
	}
	e := &encodedSlot{done: make(chan struct{})}
	if !s.encoded.CompareAndSwap(nil, e) {
		return
	}
	go func() {
		defer close(e.done)
		f, err := s.fs().Open(path)
		if e.err = err; err != nil {
			return
		}
		if e.parcel, err = s.pack(f, size, s.chainRow().AbsorbedEnd, s.now()); err == nil {
			e.footer, err = e.parcel.bundle.WriteTo(&e.object, s.bundleOptions(&e.parcel))
		}
		e.parcel.encoded, e.err = e, errors.Join(err, f.Close())
	}()
}

// takeEncoded returns the slot of a segment for a position, if that is the one that was encoded.
// Otherwise the caller encodes it, and reports any error.
func (s *shardLog) takeEncoded(seg wal.SealedSegment, at segment.ID) (_ parcel, ok bool) {
	e := s.encoded.Swap(nil)
	if e == nil {
		return parcel{}, false
	}
	<-e.done
	p := e.parcel
	return p, e.err == nil && p.id == at && p.meta.UUID == seg.UUID && p.meta.Length == seg.Bytes
}

func (s *shardLog) bundleOptions(p *parcel) segment.BundleOptions {
	return segment.BundleOptions{
		Object: uuid.New(), Created: s.now().UnixNano(), Writer: s.cfg.WriterVersion,
		Sealed: p.sealed.UnixNano(), ID: p.id, Fence: p.fence, Closed: p.closed,
	}
}
