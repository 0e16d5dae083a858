package httpapi

import (
	"net/http"
	"strconv"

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

func noteAssumedEpoch(w http.ResponseWriter, epoch segment.Epoch) {
	w.Header().Set(assumedEpochHeader, strconv.FormatUint(uint64(epoch), 10))
}
