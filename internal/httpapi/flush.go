package httpapi

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/segment"
)

// flushHeader selects the shards to flush. It is a header because the first release rejects
// unknown query parameters.
const flushHeader = "Strandline-Flush"

func parseFlushScope(value string) (broker.FlushScope, error) {
	if value == "" || value == "all" {
		return broker.FlushScope{All: value == "all"}, nil
	}
	scope := broker.FlushScope{Shards: map[segment.Shard]bool{}}
	for item := range strings.SplitSeq(value, ",") {
		n, err := strconv.ParseUint(strings.TrimSpace(item), 10, 16)
		if err != nil {
			return broker.FlushScope{}, fmt.Errorf("%w: %s must be all or a list of shard numbers such as 0,3", broker.ErrInvalid, flushHeader)
		}
		scope.Shards[segment.Shard(n)] = true
	}
	return scope, nil
}

// flushResult is the response to a flush.
type flushResult struct {
	Status string `json:"status"`
	// Skipped shards were not confirmed, and did not have to be.
	Skipped []segment.Shard `json:"skipped,omitempty"`
	// Shards tells a forwarding writer what was flushed.
	Shards []segment.Shard `json:"shards,omitzero"`
	// Terms are the current terms of the selected shards, if the client prefers a full response.
	Terms []shardTerm `json:"terms,omitempty"`
}

type shardTerm struct {
	Epoch segment.Epoch `json:"epoch"`
	Shard segment.Shard `json:"shard"`
	Term  segment.Term  `json:"term"`
}

func (s *server) flush(w http.ResponseWriter, r *http.Request) {
	scope, err := parseFlushScope(strings.Join(r.Header.Values(flushHeader), ","))
	if err != nil {
		s.fail(w, r, err)
		return
	}
	scope.ListChains = r.Header.Get("Prefer") == "return=representation"
	flushed, err := s.session(w, r).Flush(r.Context(), scope)
	if err != nil {
		s.fail(w, r, err)
		return
	}
	out := flushResult{Status: "flushed", Skipped: flushed.Skipped, Shards: flushed.Owned}
	for i := range flushed.Chains {
		row := &flushed.Chains[i]
		out.Terms = append(out.Terms, shardTerm{row.Epoch, row.Shard, row.Term})
	}
	reply(w, http.StatusOK, out)
}
