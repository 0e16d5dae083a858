package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/strandline/strandline/segment"
)

// PurgeRecord is what a deployment remembers of a name's purges.
type PurgeRecord struct {
	Stream string `json:"stream"`
	// PurgedBefore follows the purged rows. It is zero if no purge is recorded or pending.
	PurgedBefore Position `json:"purged_before"`
	// CompleteSince, if set, means that the record may lack purges that finished until then.
	CompleteSince time.Time `json:"complete_since"`
	// Created is zero if the deployment has forgotten the stream, or never had it.
	Created time.Time `json:"created"`
	// Erased has the stream's erased rows.
	Erased []ErasedRows `json:"erased,omitempty"`
	// Unsearched has the rows that erasures could not search. It is nil from release 0.7.0, which did not record them.
	Unsearched []UnsearchedRows `json:"unsearched,omitzero"`
	// ErasuresCompleteSince, if set, means that Erased and Unsearched may lack erasures until then.
	ErasuresCompleteSince time.Time `json:"erasures_complete_since,omitzero"`
	// LastErasure is when the deployment's newest erasure was requested, of whatever stream.
	LastErasure time.Time `json:"last_erasure,omitzero"`
	// LastCopyErasure is when rows were last erased from another stream that an undelete had copied rows into.
	LastCopyErasure time.Time `json:"last_copy_erasure,omitzero"`
	// Deployment is the one whose positions the record has.
	Deployment segment.UUID `json:"deployment"`
}

// ErasedRows is erased rows of a stream in one epoch.
type ErasedRows struct {
	Epoch segment.Epoch `json:"epoch"`
	Shard segment.Shard `json:"shard"`
	// Seqs is in an internal encoding, for an undelete.
	Seqs string `json:"seqs"`
	// Restored means that an undelete had copied rows into the stream.
	Restored bool `json:"restored,omitempty"`
}

// UnsearchedRows is a stream's rows of one epoch that were already deleted when an erasure searched it.
type UnsearchedRows struct {
	At time.Time `json:"at"`
	// Before follows the rows. With seq 1, there were none.
	Before Position `json:"before"`
}

// Purges returns one record for each name, in order. Release 0.6.0 and older lack the route, and recorded no purges.
func (c *Client) Purges(ctx context.Context, streams []string) (records []PurgeRecord, _ error) {
	for names := range slices.Chunk(streams, pageOfStreams) {
		q := &call{op: "look up purges", method: http.MethodPost, path: "/v1/purges", place: anywhere, repeat: true, header: http.Header{"Content-Type": {"application/json"}}}
		var err error
		if q.body, err = json.Marshal(map[string][]string{"streams": names}); err != nil {
			return nil, fmt.Errorf("%s: %w", q.op, err)
		}
		page, err := document[[]PurgeRecord](ctx, c, q)
		if err != nil {
			return nil, err
		}
		if !slices.EqualFunc(page, names, func(r PurgeRecord, name string) bool { return r.Stream == name }) {
			return nil, fmt.Errorf("%s: %w: it describes other streams", q.op, ErrAnswer)
		}
		records = append(records, page...)
	}
	return records, nil
}
