package httpapi

import (
	"fmt"
	"net/http"
	"net/url"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/segment"
)

// confirmLater reads ?confirm=later. It is a parameter, because a server that does not know it must refuse the append.
func confirmLater(q url.Values) (bool, error) {
	if q.Has("confirm") && q.Get("confirm") != "later" {
		return false, fmt.Errorf("%w: confirm=%.64q: the only value is later", broker.ErrInvalid, q.Get("confirm"))
	}
	return q.Has("confirm"), nil
}

// confirmed is the response to a confirmation.
type confirmed struct {
	Through segment.Seq `json:"through"`
}

// confirm acknowledges the pending appends of a stream's shard, up to ?token=.
func (s *server) confirm(w http.ResponseWriter, r *http.Request) (confirmed, error) {
	q := r.URL.Query()
	common, err := appendOptionsOf(r, q)
	if err != nil {
		return confirmed{}, err
	}
	last, err := segment.ParseToken(q.Get("token"))
	if err != nil {
		return confirmed{}, fmt.Errorf("%w: token=%.64q: give the last_token of a pending append", broker.ErrInvalid, q.Get("token"))
	}
	through, err := s.session(w, r).Confirm(r.Context(), r.PathValue("stream"), last, common.Ack)
	return confirmed{through}, err
}
