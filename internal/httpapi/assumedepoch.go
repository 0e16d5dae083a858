package httpapi

import (
	"errors"
	"fmt"
	"iter"
	"net/http"
	"strconv"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/segment"
)

// assumedEpochHeader is the epoch of a seq or shard that was given without one.
const assumedEpochHeader = "Strandline-Assumed-Epoch"

func checkStreamEpoch(w http.ResponseWriter, r *http.Request, session *broker.Session, rows broker.Range) error {
	isBare := rows.BareFrom.Seq != 0 || rows.BareTo.Seq != 0
	if !isBare && !rows.Resumed {
		return nil
	}
	if isBare {
		noteAssumedEpoch(w, session.Epoch())
	}
	return session.CheckStreamEpoch(r.Context(), r.PathValue("stream"), rows)
}

func checkShardEpoch(w http.ResponseWriter, r *http.Request, session *broker.Session, ref broker.ShardRef, rows broker.Range) error {
	isBare := ref.Epoch == 0 && !rows.NamesEpoch()
	if !isBare && !rows.Resumed {
		return nil
	}
	if isBare {
		noteAssumedEpoch(w, session.Epoch())
	}
	return session.CheckShardEpoch(r.Context(), ref, rows)
}

// explainMissingShard replaces the catalog's error for a shard that the current epoch lacks.
func explainMissingShard(session *broker.Session, c segment.Chain, rows iter.Seq2[broker.Row, error]) iter.Seq2[broker.Row, error] {
	if c.Epoch != session.Epoch() || uint32(c.Shard) < session.Shards() {
		return rows
	}
	return func(yield func(broker.Row, error) bool) {
		rows(func(row broker.Row, err error) bool {
			if errors.Is(err, catalog.ErrNotFound) {
				err = fmt.Errorf("%w: %s", catalog.ErrNotFound, broker.NoSuchShardText(c, session.Shards()))
			}
			return yield(row, err)
		})
	}
}

func noteAssumedEpoch(w http.ResponseWriter, epoch segment.Epoch) {
	w.Header().Set(assumedEpochHeader, strconv.FormatUint(uint64(epoch), 10))
}
