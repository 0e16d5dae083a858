package client

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/segment"
)

func TestFollowEndsOnAStaleCatalog(t *testing.T) {
	stale := answering(http.StatusServiceUnavailable, nil, `{"status":503,"code":"rolled-back","title":"t"}`)
	for name, c := range map[string]struct {
		other http.Handler
		seqs  []segment.Seq
		fails bool
	}{
		"all servers": {stale, []segment.Seq{1}, true},
		"one server":  {answerWith{lines: []string{lineOf(1, 2)}}, []segment.Seq{1, 2}, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, first := &hosts{}, true
				n.set("a", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					h := stale
					if first {
						h, first = answerWith{lines: []string{lineOf(1, 1), problemLine(503, "rolled-back", "")}}, false
					}
					h.ServeHTTP(w, r)
				}))
				n.set("b", c.other)
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				seqs, err := collect(ctx, n.client(t, Config{URL: "http://a,http://b"}), ReadOptions{Follow: true}, 2)
				var p *Problem
				if failed := errors.As(err, &p) && p.Code == "rolled-back"; failed != c.fails || ctx.Err() != nil || !slices.Equal(seqs, c.seqs) {
					t.Errorf("rows %v and error %v", seqs, err)
				}
			})
		})
	}
}
