package health

import (
	"context"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
)

// Alarm is something that the system found and an operator should hear of.
type Alarm struct {
	Time    time.Time `json:"time"`
	Kind    string    `json:"kind"`
	Subject string    `json:"subject"`
	Detail  string    `json:"detail"`
}

// alarming are the kinds of audit rows that are no news of usual work.
func alarming() []string {
	return []string{"clock", "bucket", "rolled-back", "lost", "damage", "corruption", "versioning"}
}

const (
	alarmsShown = 10
	// alarmsWithin is how far back in the audit table status looks: alarms that are older
	// than so many rows have been seen, or are told of again.
	alarmsWithin = 1000
)

// recentAlarms are the latest alarms, oldest first.
func recentAlarms(ctx context.Context, cat catalog.Inspector) ([]Alarm, error) {
	last, err := LastEvent(ctx, cat)
	if err != nil {
		return nil, err
	}
	rows, err := cat.AuditRows(ctx, max(0, last-alarmsWithin), alarmsWithin)
	if err != nil {
		return nil, err
	}
	out := []Alarm{}
	for _, r := range rows {
		if slices.Contains(alarming(), r.Kind) {
			out = append(out, Alarm{r.Time.UTC(), r.Kind, r.Subject, r.Detail})
		}
	}
	return out[max(0, len(out)-alarmsShown):], nil
}

// LastEvent finds the newest ID by binary search, because the table is only read forwards.
func LastEvent(ctx context.Context, cat catalog.Inspector) (int64, error) {
	beyond := func(seq int64) (bool, error) {
		rows, err := cat.AuditRows(ctx, seq, 1)
		return len(rows) == 0, err
	}
	low, high := int64(0), int64(1) // a row is beyond low or there is none; none is beyond high in the end
	for {
		none, err := beyond(high)
		if err != nil {
			return 0, err
		}
		if none {
			break
		}
		low, high = high, 2*high
	}
	for low < high {
		middle := low + (high-low)/2
		none, err := beyond(middle)
		if err != nil {
			return 0, err
		}
		if none {
			high = middle
		} else {
			low = middle + 1
		}
	}
	return high, nil
}
