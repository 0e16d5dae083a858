package httpapi

import (
	"fmt"
	"net/http"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/segment"
)

// maxPurgeQueryBytes fits names in which JSON escapes every byte.
const maxPurgeQueryBytes = broker.MaxPurgeQuery * (6*segment.MaxStreamName + 64)

type purgeRecordOut struct {
	Stream        string    `json:"stream"`
	PurgedBefore  Position  `json:"purged_before,omitzero"`
	CompleteSince time.Time `json:"complete_since,omitzero"`
	Created       time.Time `json:"created,omitzero"`

	Erased                []erasedRowsOut     `json:"erased,omitempty"`
	ErasuresCompleteSince time.Time           `json:"erasures_complete_since,omitzero"`
	LastErasure           time.Time           `json:"last_erasure,omitzero"`
	LastCopyErasure       time.Time           `json:"last_copy_erasure,omitzero"`
	Deployment            segment.UUID        `json:"deployment"`
	Unsearched            []unsearchedRowsOut `json:"unsearched"`
}

type unsearchedRowsOut struct {
	At     time.Time `json:"at"`
	Before Position  `json:"before"`
}

type erasedRowsOut struct {
	Epoch    segment.Epoch `json:"epoch"`
	Shard    segment.Shard `json:"shard"`
	Seqs     erasure.Seqs  `json:"seqs"`
	Restored bool          `json:"restored,omitempty"`
}

// findPurges takes the names in the body, because a prefix cannot find those that are erased.
func (s *server) findPurges(w http.ResponseWriter, r *http.Request) ([]purgeRecordOut, error) {
	var in struct {
		Streams []string `json:"streams"`
	}
	if err := decodeBody(r, &in); err != nil {
		return nil, fmt.Errorf(`%w; send {"streams": ["NAME"]}`, err)
	}
	records, err := s.session(w, r).Purges(r.Context(), in.Streams)
	if err != nil {
		return nil, err
	}
	out := make([]purgeRecordOut, len(records))
	for i, p := range records {
		out[i] = purgeRecordOut{p.Stream, Position(p.Before), p.CompleteSince, p.Created, nil, p.ErasuresCompleteSince, p.LastErasure, p.LastCopyErasure, p.Deployment, []unsearchedRowsOut{}}
		for _, u := range p.Unsearched {
			out[i].Unsearched = append(out[i].Unsearched, unsearchedRowsOut{u.At, Position(u.Before)})
		}
		for _, e := range p.Erased {
			out[i].Erased = append(out[i].Erased, erasedRowsOut{e.Chain.Epoch, e.Chain.Shard, e.Seqs, e.Restored})
		}
	}
	return out, nil
}
