package snapshot

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/strandline/strandline/internal/bucket/objcopy"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/internal/streams/producerwindow"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// MaxRecordBytes bounds the objects that hold no rows.
const MaxRecordBytes = 256 << 20

// CheckRecord decodes an object that holds no rows.
func CheckRecord(o Object, body []byte) (err error) {
	switch o.Parsed().Kind {
	case segment.KeyStamp:
		_, err = segment.DecodeStamp(body)
	case segment.KeyWitness:
		_, err = witness.Decode(body)
	case segment.KeyHead:
		_, err = segment.DecodeHead(body)
	case segment.KeyProducers:
		_, err = segment.DecodeProducerRecord(body)
	case segment.KeyProducerWindow:
		_, _, err = producerwindow.Decode(body)
	case segment.KeyTopology:
		_, err = segment.DecodeTopology(body)
	case segment.KeyTrim:
		_, err = segment.DecodeTrim(body)
	case segment.KeyJournal:
		_, err = journal.Decode(body)
	default:
		err = segment.ErrUnknownKey
	}
	return err
}

// readStamps checks every bucket's deployment ID object, and returns the first.
func (s *Source) readStamps(ctx context.Context) (first segment.Stamp, _ error) {
	for i, store := range s.stores {
		stamp, _, found, err := check.Stamp(ctx, store)
		if i == 0 {
			first = stamp
		}
		switch {
		case objread.IsDamaged(err):
			return first, fmt.Errorf("%w: %w; run strandline fsck", ErrNoIdentity, err)
		case err != nil:
			return first, err
		case !found:
			return first, fmt.Errorf("%w: %s has no deployment ID object; check --store, start the first writer, or restore the bucket if it was emptied", ErrNoIdentity, store.Name())
		case stamp.Rebuilding != "":
			return first, witness.Rebuilding(store.Name())
		case stamp.Deployment != first.Deployment || string(stamp.Class) != s.buckets[i].Class:
			return first, fmt.Errorf("%w: %s serves class %q of deployment %s; check --store", ErrNoIdentity, store.Name(), stamp.Class, stamp.Deployment)
		}
	}
	return first, nil
}

// keepAll adds objects that are replaced in place, each in its listed version or a later one.
func (r *round) keepAll(ctx context.Context, objects []Object) error {
	var unsaved []*Object
	for i, o := range objects {
		if !r.opts.Keeper.Has(o) {
			unsaved = append(unsaved, &objects[i])
		}
	}
	err := objcopy.Each(ctx, r.opts.Concurrency, slices.Values(unsaved), r.keep)
	r.records = append(r.records, objects...)
	return err
}

// keep leaves a corrupt object in the snapshot without saving it, so that its reader reports it.
func (r *round) keep(ctx context.Context, o *Object) error {
	body, info, err := r.read(ctx, *o)
	if err == nil {
		o.Size, o.ETag = info.Size, info.ETag
		err = CheckRecord(*o, body)
	}
	if objread.IsDamaged(err) {
		return nil
	}
	if err != nil || r.opts.Keeper.Has(*o) {
		return err
	}
	return r.opts.Keeper.Keep(ctx, *o, body)
}

func (s *Source) read(ctx context.Context, o Object) ([]byte, objstore.Info, error) {
	body, info, err := s.Store(o).ReadAll(ctx, o.Key, MaxRecordBytes)
	return body, info, s.readError(o, err)
}

func (s *Source) readError(o Object, err error) error {
	if errors.Is(err, objstore.ErrNotFound) {
		return unstable("%s was deleted", o.Key)
	}
	if err != nil {
		return fmt.Errorf("read %s in %s: %w", o.Key, s.Store(o).Name(), err)
	}
	return nil
}
