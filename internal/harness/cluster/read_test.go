//go:build unix

package cluster

import (
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestMissingStreamIsAFindingOnlyWithPublishedRows(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusNotFound)
		if _, err := io.WriteString(w, `{"code":"no-such-stream"}`); err != nil {
			t.Error(err)
		}
	}))
	defer server.Close()
	for _, shared := range []bool{false, true} {
		r := &run{report: newReport(), ctx: t.Context()}
		r.http = server.Client()
		r.ledger = newLedger([]string{"s"}, 1, r.complain)
		r.ledger.ack(receipt{stream: "s", rows: 1, first: 1, term: 1, shared: shared})
		r.ledger.ack(receipt{stream: "s", n: 1, rows: 9, first: 2, term: 1})
		r.readServer(rand.New(rand.NewPCG(1, 1)), server.URL, "s")
		if (len(r.findings) > 0) != shared {
			t.Errorf("shared %v: findings %v", shared, r.findings)
		}
	}
}
