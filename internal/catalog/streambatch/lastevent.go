package streambatch

import (
	"context"

	"github.com/strandline/strandline/catalog"
)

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
