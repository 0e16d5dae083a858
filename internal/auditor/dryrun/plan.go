package dryrun

import (
	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/auditor/cleaner"
	"github.com/strandline/strandline/segment"
)

// Plan is what a run would do.
type Plan struct {
	// Expired is the sum of Streams.
	Expired Amount         `json:"expired"`
	Streams []StreamExpiry `json:"expired_streams"`
	// Compacted is what the jobs would write. A row counts once for each rewrite.
	Compacted Amount `json:"compacted"`
	// CleanedRows would be removed from compacted topics, or belong to aborted transactions.
	CleanedRows int `json:"cleaned_rows"`
	// DeletedBytes is the sum of Deleted, which has an entry for each copy of an object.
	DeletedBytes int64    `json:"deleted_bytes"`
	Deleted      []Object `json:"deleted_objects"`
}

// Amount is a number of rows and their stored size. The size of part of a chunk is proportional to its rows.
type Amount struct {
	Rows  int64 `json:"rows"`
	Bytes int64 `json:"bytes"`
	// UpperBound means that an object could not be read to count its rows.
	UpperBound bool `json:"upper_bound,omitempty"`
}

func (a Amount) plus(b Amount) Amount {
	return Amount{a.Rows + b.Rows, a.Bytes + b.Bytes, a.UpperBound || b.UpperBound}
}

// StreamExpiry is what retention would take from one stream.
type StreamExpiry struct {
	Stream string `json:"stream"`
	Amount
}

// Object is an object in one bucket.
type Object struct {
	Class segment.Class `json:"class"`
	Key   string        `json:"key"`
	Bytes int64         `json:"bytes"`
}

func (s *sandbox) plan(did *auditor.Summary) Plan {
	p := Plan{Streams: s.catalog.expiry.byStream(), Deleted: []Object{}}
	for _, stream := range p.Streams {
		p.Expired = p.Expired.plus(stream.Amount)
	}
	for name, job := range did.Duties {
		if name != string(catalog.DutyReapCheck) { // its bytes are deleted ones
			p.Compacted = p.Compacted.plus(Amount{Rows: job.Rows, Bytes: job.Bytes})
		}
	}
	cleaned := did.Duties[string(cleaner.Duty)].Outcomes
	p.CleanedRows = cleaned["rows removed"] + cleaned["aborted rows removed"]
	for _, bucket := range s.buckets.overlays {
		for _, info := range bucket.Deleted() {
			p.Deleted = append(p.Deleted, Object{bucket.class, info.Key, info.Size})
			p.DeletedBytes += info.Size
		}
	}
	return p
}
