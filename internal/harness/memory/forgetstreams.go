package memory

import (
	"context"

	"github.com/strandline/strandline/catalog"
)

// ForgetStreams implements catalog.Forgetter.
func (c *Catalog) ForgetStreams(ctx context.Context, b catalog.ForgetBatch) (removed int, err error) {
	err = c.write(ctx, "ForgetStreams", func(t *tx) error {
		for i := range b.Streams {
			s := &b.Streams[i]
			if !t.isFinished(s) {
				continue
			}
			hash, err := catalog.StreamHash(s.Name)
			if err != nil {
				return err
			}
			if hash != "" {
				t.streamHash.del(hashKey{hash, s.ID})
			}
			t.stream.del(s.ID)
			t.streamName.del(s.Name)
			removed++
		}
		for _, key := range b.Burned {
			if in, ok := t.intent.get(key); ok && in.State == catalog.IntentBurned {
				if err := t.DeleteIntent(key); err != nil {
					return err
				}
			}
		}
		for _, e := range b.Events {
			if row, ok := t.audit.get(e.Seq); ok {
				row.Subject, row.Detail = e.Subject, e.Detail
				t.audit.set(e.Seq, row)
			}
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	return removed, nil
}

func (t *tx) isFinished(seen *catalog.Stream) bool {
	s, ok := t.stream.get(seen.ID)
	if !ok || s.Last != seen.Last || s.LiveFrom != seen.LiveFrom || s.Name != seen.Name {
		return false
	}
	for range (View{t.tables}).StreamRefs(s.ID) {
		return false
	}
	_, pending := t.marker.get(markerKey{catalog.DutyTeardown, catalog.StreamID(s.ID)})
	return !pending
}
