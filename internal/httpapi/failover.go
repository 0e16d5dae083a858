package httpapi

import (
	"net/http"

	"github.com/strandline/strandline/localtier"
)

// failoverHeader tells a client that it need not wait for this writer if it stops responding: its
// shards then move within seconds, with all acknowledged rows.
const failoverHeader = "Strandline-Failover"

func (s *server) announcingFailover(next http.Handler) http.Handler {
	if s.EffectiveAck == nil || !s.Broker.Automatic() {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if hasMinimum := s.EffectiveAck(localtier.AckLocal) != localtier.AckLocal; hasMinimum {
			w.Header().Set(failoverHeader, "true")
		}
		next.ServeHTTP(w, r)
	})
}
