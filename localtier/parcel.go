package localtier

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/internal/absorb"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// parcel is a sealed segment on its way to a position.
type parcel struct {
	bundle *segment.Bundle
	meta   segment.SlotMeta
	id     segment.ID // position: the slot's key and footer say it
	key    string
	sealed time.Time
	fence  bool
	closed bool // the fence that ends the chain
	turn   uploadTurn
	// hurried sends small parts. A single PUT cannot begin before the previous slot is registered, so it
	// would limit a bulk load to the speed of one connection.
	hurried bool
}

// pack verifies a sealed segment file frame by frame and plans its slot.
func (s *shardLog) pack(r io.ReaderAt, size int64, id segment.ID, sealed time.Time) (parcel, error) {
	b, err := segment.PlanBundle(r, size)
	if err != nil {
		return parcel{}, err
	}
	slot := b.Identity()
	return parcel{bundle: b, meta: slot.Meta(), id: id, key: segment.SlotKey(s.chain, id), sealed: sealed}, nil
}

// occupiedError: another segment's slot stands at the position.
type occupiedError struct {
	key  string
	info objstore.Info
}

func (e *occupiedError) Error() string { return "another slot exists at " + e.key }

// errVanished: the position refused a slot as taken, and then nothing stood there.
// Whatever it was has been trimmed, so the chain is far ahead of this writer.
var errVanished = errors.New("the position was already used, and its slot has been deleted")

// place is step 1 and the first look of step 2: put the slot create-once, and find
// out whose slot stands. nil: mine, by this or an earlier attempt. *occupiedError and
// errVanished are for the caller to judge. After anything else the outcome is open, and
// placing the same segment again is right.
func (s *shardLog) place(ctx context.Context, p parcel) (absorb.Standing, error) {
	info, footer, err := s.send(ctx, p)
	switch {
	case err == nil:
		return absorb.Standing{Key: p.key, Info: info, Footer: footer}, nil
	case errors.Is(err, objstore.ErrExists), errors.Is(err, objstore.ErrAmbiguous):
		return s.readBack(ctx, p, err)
	}
	return absorb.Standing{}, err
}

// send streams the bundle into a create-once write.
func (s *shardLog) send(ctx context.Context, p parcel) (objstore.Info, *segment.Footer, error) {
	var awaitSync func(context.Context) error
	if p.turn.syncing != nil {
		awaitSync = p.turn.syncing.wait // the slot must not be visible before the log is durable
	}
	w := s.bucket.Set.First().NewWriter(ctx, p.key, objstore.UploadOptions{
		Meta:       s.summaries.metadata(ctx, p),
		SmallParts: p.hurried,
		OnCreate: func(id string) error {
			if err := s.unfinished.recordUpload(p.key, id); err != nil {
				return err
			}
			return awaitClosed(ctx, p.turn.send)
		},
		OnDone:        s.unfinished.forgetUpload,
		BeforeVisible: awaitSync,
		BeforeComplete: func(ctx context.Context) error {
			p.turn.partsSent()
			if err := awaitClosed(ctx, p.turn.complete); err != nil {
				return err
			}
			return s.at(StepSent)
		},
	})
	options := segment.BundleOptions{
		Object: uuid.New(), Created: s.now().UnixNano(), Writer: s.cfg.WriterVersion,
		Sealed: p.sealed.UnixNano(), ID: p.id, Fence: p.fence, Closed: p.closed,
	}
	if !p.fence && p.meta.Length > maxQueuedEncode && s.wal != nil {
		helper := flushHelper{log: s.wal, cores: s.limits.uploads.helpers}
		options.Helper, options.AwaitTurn = helper, func() func() { return helper.awaitTurn(ctx, p.bundle.Identity().ID) }
	}
	footer, err := s.limits.uploads.encode(ctx, p.bundle, w, options)
	if err != nil {
		return objstore.Info{}, nil, errors.Join(err, w.Abort())
	}
	info, err := w.Commit()
	if err != nil {
		return objstore.Info{}, nil, err
	}
	s.summaries.sent(p.meta.UUID, footer)
	info.Key, info.Size, info.Meta = p.key, w.Size(), p.meta.Map()
	return info, footer, nil
}

// readBack asks what stands after a 412 or a lost answer (K31, K13). The HEAD's
// metadata proves whose rows stand there, whatever compressor wrote them.
func (s *shardLog) readBack(ctx context.Context, p parcel, cause error) (absorb.Standing, error) {
	info, err := s.bucket.Set.First().Head(ctx, p.key)
	switch {
	case errors.Is(err, objstore.ErrNotFound) && errors.Is(cause, objstore.ErrExists):
		return absorb.Standing{}, errVanished
	case err != nil:
		return absorb.Standing{}, fmt.Errorf("%w; reading back: %w", cause, err)
	}
	if meta, err := segment.ParseMeta(info.Meta); err != nil || meta != p.meta {
		return absorb.Standing{}, &occupiedError{key: p.key, info: info}
	}
	// Mine, but maybe not this attempt's bytes: offsets come from what stands.
	return absorb.Read(ctx, s.bucket, s.chain, p.id)
}

func (s *shardLog) newUUID() (segment.UUID, error) {
	if named := s.cfg.WAL.NewUUID; named != nil {
		return named(s.dir), nil
	}
	return uuid.NewV7()
}

// fenceParcel is a segment of SegmentStart and Seal only, in memory: it never
// becomes a local file, since nothing is appended to it.
func (s *shardLog) fenceParcel(id segment.ID, base segment.Seq, prev segment.UUID, consumers []segment.Consumer) (parcel, error) {
	u, err := s.newUUID()
	if err != nil {
		return parcel{}, fmt.Errorf("fence UUID: %w", err)
	}
	now := s.now()
	start := segment.Start{
		Chain: s.chain, ID: id, Base: base, Term: s.term, Prev: prev,
		Created: now.UnixNano(),
	}
	s.carried.fill(&start)
	start.Consumers = consumers
	file, err := fenceFile(u, &start)
	if err != nil {
		return parcel{}, err
	}
	p, err := s.pack(bytes.NewReader(file), int64(len(file)), id, now)
	p.fence = true
	return p, err
}
