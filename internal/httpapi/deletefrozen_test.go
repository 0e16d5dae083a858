package httpapi

import (
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/effort"
)

// freeze makes a peer accept requests without ever responding, and counts the deletes that wait there.
func (p *peer) freeze() (deletes *atomic.Int64) {
	deletes = new(atomic.Int64)
	p.routes.Store(new(http.Handler(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodDelete {
			deletes.Add(1)
			panic(http.ErrAbortHandler) // as if the sender had given up
		}
		<-r.Context().Done()
	}))))
	return deletes
}

func TestDeleteIsNotLeftWaitingAtAFrozenOwner(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	_, stream := nameOnShard("s", 1)
	for name, request := range map[string]string{"stream": stream + "?force=", "prefix": "/v1/streams?prefix=s&force="} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, b := newPeerPair(t)
			a.hold, a.served = time.Millisecond, nil
			a.serve()
			b.expect("POST "+stream+"/rows?ack=shared", "x", http.StatusOK, "")
			b.expect("POST "+stream+"/rows", "unpublished", http.StatusOK, "")
			waiting := b.freeze()
			a.expect("DELETE "+request+"false", "", http.StatusConflict, "nothing was deleted")
			a.expect("DELETE "+request+"true", "", http.StatusOK, `"skipped_shards":[1]`)
			a.expect("GET "+stream+"/rows", "", http.StatusGone, "deleted")
			b.wantFenced()
			if n := waiting.Load(); n != 0 {
				t.Errorf("%d deletes would run when the owner resumes", n)
			}
		})
	}
}

func TestUnansweredDeleteIsNotRepeated(t *testing.T) {
	t.Parallel()
	a, b := newPeerPair(t)
	_, stream := nameOnShard("s", 1)
	b.expect("POST "+stream+"/rows?ack=shared", "x", http.StatusOK, "")
	routes := *b.routes.Load()
	b.routes.Store(new(http.Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodDelete {
			panic(http.ErrAbortHandler)
		}
		routes.ServeHTTP(w, r)
	}))))
	for _, request := range []string{stream + "?force=true", "/v1/streams?prefix=s&force=true"} {
		a.expect("DELETE "+request, "", http.StatusServiceUnavailable, "the delete may have been applied")
	}
	a.expect("GET "+stream+"/rows", "", http.StatusOK, "x")
}
