package txn

import (
	"context"
	"encoding/hex"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
)

// By default Flink's sink uses each ID once, and names it PREFIX-TASK-CHECKPOINT. The IDs of one task are a
// series. Their records are pruned early, and one record per lane and series has the range of their numbers.

// SeriesKeys is the prefix of those records.
const SeriesKeys = statetable.Transactions + "series/"

// SeriesOf splits an ID that ends in two numbers before the second one.
func SeriesOf(id string) (series string, n uint64, ok bool) {
	series, n, ok = cutNumber(id)
	_, _, hasTask := cutNumber(series)
	return series, n, ok && hasTask
}

func cutNumber(s string) (rest string, n uint64, ok bool) {
	i := strings.LastIndexByte(s, '-')
	if i < 0 {
		return "", 0, false
	}
	n, err := strconv.ParseUint(s[i+1:], 10, 64)
	return s[:i], n, err == nil
}

// SingleUse reports whether an ID is in a series, and has had one epoch, no group and no second transaction.
func (p Producer) SingleUse() bool {
	_, _, inSeries := SeriesOf(p.ID)
	return inSeries && p.Epoch == 0 && !p.Reused && !p.Consumes
}

// Prunable reports whether nothing is lost if a commit of this ID is skipped.
func (p Producer) Prunable() bool {
	lostNothing := p.State == Empty || p.State == CompleteCommit
	return lostNothing && p.SingleUse()
}

type prunedRange struct {
	First uint64 `json:"first"`
	Last  uint64 `json:"last"`
}

func seriesKey(l Lane, series string) string {
	return l.key(SeriesKeys) + "/" + hex.EncodeToString([]byte(series))
}

// readPruned returns version 0 if there is no record.
func readPruned(ctx context.Context, state catalog.StateStore, key string) (_ prunedRange, version int64, _ error) {
	r, err := state.GetState(ctx, key)
	if errors.Is(err, catalog.ErrNotFound) {
		return prunedRange{}, 0, nil
	}
	if err != nil {
		return prunedRange{}, 0, err
	}
	pruned, err := decode[prunedRange](r)
	return pruned, r.Version, err
}

// NotePruned must precede the pruning of some IDs of one lane and series.
func NotePruned(ctx context.Context, state catalog.StateStore, ids []string) error {
	series, first, _ := SeriesOf(ids[0])
	key := seriesKey(LaneOf(ids[0]), series)
	pruned, version, err := readPruned(ctx, state, key)
	if err != nil {
		return err
	}
	if version == 0 {
		pruned.First = first
	}
	for _, id := range ids {
		_, n, _ := SeriesOf(id)
		pruned = prunedRange{min(pruned.First, n), max(pruned.Last, n)}
	}
	_, err = state.UpdateState(ctx, put(key, pruned, version))
	return err
}

// WasPruned reports whether an ID is in the pruned range of its series.
func WasPruned(ctx context.Context, state catalog.StateStore, id string) (bool, error) {
	series, n, ok := SeriesOf(id)
	if !ok {
		return false, nil
	}
	pruned, version, err := readPruned(ctx, state, seriesKey(LaneOf(id), series))
	return version != 0 && pruned.First <= n && n <= pruned.Last, err
}

// ExpireSeries deletes the records of a lane's series in which nothing was pruned for a while.
func ExpireSeries(ctx context.Context, state catalog.StateStore, l Lane, age time.Duration) error {
	for after, more := "", true; more; {
		page, err := state.ListState(ctx, l.key(SeriesKeys), after, 0)
		if err != nil {
			return err
		}
		var expired []catalog.StateChange
		for _, r := range page.Records {
			after = r.Key
			if page.Now.Sub(r.Updated) > age {
				expired = append(expired, catalog.StateChange{Key: r.Key, Delete: true, Expect: r.Version})
			}
		}
		if len(expired) > 0 {
			if _, err := state.UpdateState(ctx, expired...); err != nil {
				return err
			}
		}
		more = page.More
	}
	return nil
}
