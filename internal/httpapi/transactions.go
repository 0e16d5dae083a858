package httpapi

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"time"

	sdk "github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
)

func (s *server) listTransactions(w http.ResponseWriter, r *http.Request) ([]sdk.Transaction, error) {
	out := []sdk.Transaction{}
	err := s.session(w, r).OpenTransactions(r.Context(), r.URL.Query().Get("id"), func(p txn.Producer, age time.Duration) {
		open := sdk.Transaction{
			ID: p.ID, Number: uint64(p.Number), ProducerID: p.ProducerID, Epoch: p.Epoch, Started: p.Started,
			AgeSeconds: age.Seconds(), TimeoutSeconds: p.Timeout.Seconds(), Partitions: map[string][]int32{},
		}
		for _, t := range p.Topics {
			open.Partitions[t.Name] = slices.Sorted(maps.Keys(t.After))
		}
		for _, group := range p.Groups {
			open.Groups = append(open.Groups, string(group))
		}
		out = append(out, open)
	})
	return out, err
}

// abortTransaction requires the number, so that a repeated request cannot abort the ID's next transaction.
// A caller that may not list transactions can waive that with "current".
func (s *server) abortTransaction(w http.ResponseWriter, r *http.Request) (done struct{}, _ error) {
	q := r.URL.Query()
	n, err := strconv.ParseUint(q.Get("number"), 10, 64)
	if (err != nil || n == 0) && q.Get("number") != "current" || q.Get("id") == "" {
		return done, fmt.Errorf("%w: set id and number as GET /v1/transactions lists them", broker.ErrInvalid)
	}
	return done, s.session(w, r).AbortTransaction(r.Context(), q.Get("id"), txn.Number(n))
}
