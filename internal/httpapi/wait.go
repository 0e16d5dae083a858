package httpapi

import (
	"fmt"
	"net/http"
	"time"

	"github.com/strandline/strandline/internal/broker"
)

// waitOf reads how long a pull waits for a row.
func waitOf(r *http.Request) (time.Duration, error) {
	q := r.URL.Query()
	if !q.Has("wait") {
		return 0, nil
	}
	wait, err := time.ParseDuration(q.Get("wait"))
	if err != nil || wait < 0 || wait > broker.MaxWait {
		return 0, fmt.Errorf("%w: wait=%.64q: use a duration up to 60s, such as 30s", broker.ErrInvalid, q.Get("wait"))
	}
	return wait, nil
}

func waits(r *http.Request) bool {
	wait, _ := waitOf(r) // the route rejects a bad value
	return wait > 0
}

// pulling limits pulls as reads, and those that wait as followers.
func (s *server) pulling(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		places := s.places.reads
		if waits(r) {
			places = s.places.follows
		}
		if !take(places, accountOf(w), func() { next(w, r) }) {
			busy(w)
		}
	}
}
