package streamops

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
)

// LagTotal sums the lag in several streams.
type LagTotal struct {
	Records int64 `json:"records"`
	// Seconds is the largest age.
	Seconds float64 `json:"seconds"`
	// Unknown counts the streams that could not be measured, so the figures are lower bounds.
	Unknown   int  `json:"unknown,omitempty"`
	Estimated bool `json:"estimated,omitempty"`
}

// Add includes another total.
func (t *LagTotal) Add(o LagTotal) {
	*t = LagTotal{t.Records + o.Records, max(t.Seconds, o.Seconds), t.Unknown + o.Unknown, t.Estimated || o.Estimated}
}

// Total is unknown for the zero Lag.
func (l Lag) Total() LagTotal {
	if l.Seconds == nil {
		return LagTotal{Records: l.Records, Unknown: 1, Estimated: l.Estimated}
	}
	return LagTotal{Records: l.Records, Seconds: *l.Seconds, Estimated: l.Estimated}
}

// LagHistoryKey has LagSamples, oldest first. Its family is not journaled, so a write costs no bucket
// request. The family's other keys are in hex.
const LagHistoryKey = statetable.Members + "lag"

// LagSample is the lag of all groups and cursors at one time.
type LagSample struct {
	Time  time.Time `json:"time"`
	Total LagTotal  `json:"total"`
	// Until is how long no other writer takes a sample.
	Until time.Time `json:"until,omitzero"`
	// Series has the records and seconds of the consumers with lag, or -1 if unknown. Its keys are
	// hashes, so a purge has no name to erase.
	Series map[string][2]int64 `json:"series,omitempty"`
	// Partial means that Series lacks some of them.
	Partial bool `json:"partial,omitempty"`
}

// ReadLagHistory treats an unreadable record as an empty one, which the next sample replaces.
func ReadLagHistory(ctx context.Context, state catalog.StateStore) (samples []LagSample, version int64, _ error) {
	r, err := state.GetState(ctx, LagHistoryKey)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return nil, 0, err
	}
	if json.Unmarshal(r.Value, &samples) != nil {
		samples = nil
	}
	return samples, r.Version, nil
}
