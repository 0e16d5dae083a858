package witness_test

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
)

const slowRequest = 2 * time.Second

type slowDriver struct{ objstore.Driver }

func (d slowDriver) Get(ctx context.Context, key string, r objstore.Range, etag string) (io.ReadCloser, objstore.Info, error) {
	if err := wakeup.Sleep(ctx, slowRequest); err != nil {
		return nil, objstore.Info{}, err
	}
	return d.Driver.Get(ctx, key, r, etag)
}

func (d slowDriver) Put(ctx context.Context, key string, body io.ReadSeeker, size int64, o objstore.PutOptions) (objstore.Info, error) {
	if err := wakeup.Sleep(ctx, slowRequest); err != nil {
		return objstore.Info{}, err
	}
	return d.Driver.Put(ctx, key, body, size, o)
}

func (d slowDriver) Head(ctx context.Context, key string) (objstore.Info, error) {
	if err := wakeup.Sleep(ctx, slowRequest); err != nil {
		return objstore.Info{}, err
	}
	return d.Driver.Head(ctx, key)
}

// slowProcess has a slow bucket, and has published a mark.
func (s *site) slowProcess() *witness.Witness {
	store, err := objstore.New(slowDriver{s.classes["standard"].First().Driver()}, objstore.Config{})
	s.must(err)
	w := witness.New(s.cat, objstore.Classes{"standard": {store}})
	s.must(w.Advance(s.t.Context()))
	return w
}

func TestLostRaceOnASlowBucketAddsNoSerialRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		w := s.slowProcess()
		raced := make(chan error, 1)
		time.AfterFunc(slowRequest/2, func() { raced <- s.process().Advance(t.Context()) })
		began := time.Now()
		s.must(w.Advance(t.Context()))
		s.must(<-raced)
		if n := int(time.Since(began) / slowRequest); n != 1 {
			t.Errorf("the advance took %d requests in sequence, want 1", n)
		}
	})
}

func TestSlowAdvanceNoticesARestoreAndARebuild(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		w, backup := s.slowProcess(), s.cat.Snapshot()
		s.must(s.process().Advance(t.Context()))
		s.cat.Restore(backup)
		s.stale(w.Advance(t.Context()))

		s = newSite(t)
		w = s.slowProcess()
		_, err := witness.Revoke(t.Context(), s.classes, 1)
		s.must(err)
		s.stale(w.Advance(t.Context()))
	})
}
