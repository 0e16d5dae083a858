package streamops

import (
	"context"
	"time"

	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/segment"
)

// PurgeRecord is what the deployment remembers of a name's purges.
type PurgeRecord struct {
	Stream string
	// Before follows the purged rows. It is zero if no purge is recorded or pending.
	Before segment.Pos
	// CompleteSince, if set, means that the record may lack purges that finished until then.
	CompleteSince time.Time
	// Created is zero if the catalog does not have the stream.
	Created time.Time
}

// Purges returns one record for each name, in order.
func (m *Manager) Purges(ctx context.Context, names []string) ([]PurgeRecord, error) {
	purges, err := forgotten.LoadPurges(ctx, m.cat)
	if err != nil {
		return nil, err
	}
	streams, err := m.cat.FindStreams(ctx, names)
	if err != nil {
		return nil, err
	}
	created := make(map[string]time.Time, len(streams))
	for i := range streams {
		created[streams[i].Name] = streams[i].Created.UTC()
	}
	records := make([]PurgeRecord, len(names))
	for i, name := range names {
		records[i] = PurgeRecord{Stream: name, Before: purges.Before(name), Created: created[name]}
		if dropped := purges.Dropped(name); dropped != 0 {
			records[i].CompleteSince = time.Unix(0, int64(dropped)).UTC()
		}
	}
	return records, nil
}
