package bucketindex_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/strandline/strandline/internal/recovery/bucketindex"
	"github.com/strandline/strandline/objstore"
)

func TestFootersAreReadOnceDuringTheListings(t *testing.T) {
	onSite(t, func(s *site) {
		s.write("mine", "other")
		s.compact()
		mine, other := s.objectOf("mine"), s.objectOf("other")
		early := 0
		slowListings := listHook{s.readOnly["standard"].First().Driver(), func() {
			synctest.Wait()
			s.mu.Lock()
			defer s.mu.Unlock()
			early = s.gets[mine]
		}}
		classes := objstore.Classes{"standard": {must(objstore.New(slowListings, objstore.Config{}))}}
		for concurrency, wantEarly := range map[int]int{0: 1, 1: 0} {
			clear(s.gets)
			o := only("mine")
			o.Concurrency = concurrency
			x := s.opened(bucketindex.OfBuckets(s.Context(), classes, o))
			if early != wantEarly || s.gets[mine] != 1 || s.gets[other] != 0 {
				s.Errorf("concurrency %d: %d reads before the last listing, want %d; all reads: %v", concurrency, early, wantEarly, s.gets)
			}
			s.wantRows(x, "mine", 1)
		}
	})
}

type listHook struct {
	objstore.Driver
	before func()
}

func (d listHook) List(ctx context.Context, prefix, after, token string, limit int) (objstore.Page, error) {
	d.before()
	return d.Driver.List(ctx, prefix, after, token, limit)
}
