package httpapi

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/recovery/check"
)

func (s *server) explain(w http.ResponseWriter, r *http.Request) (*check.Explanation, error) {
	q, err := questionOf(r)
	if err != nil {
		return nil, err
	}
	return s.session(w, r).Explain(r.Context(), q)
}

func questionOf(r *http.Request) (q broker.Question, err error) {
	v := r.URL.Query()
	for name := range v {
		if !slices.Contains([]string{"key", "stream", "pos", "read"}, name) {
			return q, fmt.Errorf("%w: %s: the supported parameters are key, stream, pos and read", broker.ErrInvalid, name)
		}
	}
	q = broker.Question{Key: v.Get("key"), Stream: v.Get("stream"), Pos: v.Get("pos"), Read: v.Get("read") == "true"}
	if (q.Key != "") == (q.Stream != "" || q.Pos != "") || q.Key == "" && (q.Stream == "" || q.Pos == "") {
		return q, fmt.Errorf("%w: use key, or stream and pos (first, last, a seq, EPOCH.SEQ or a token)", broker.ErrInvalid)
	}
	return q, nil
}
