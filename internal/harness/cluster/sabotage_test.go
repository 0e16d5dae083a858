//go:build unix

package cluster

import (
	"database/sql"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/strandline/strandline/segment"
)

// TestSabotagedRun breaks one thing at a time after a run without faults. The final checks must find each.
func TestSabotagedRun(t *testing.T) {
	staticSoak().test(t, nil, func(r *run) {
		r.soakLoad()
		r.awaitCount("objects compacted", 1)
		r.drain()
		r.cleanUp()
		r.judgeAll()
		r.must(r.failure())
		finds := func(want string, judge func()) {
			judge()
			wantFinding(t, r.report, want)
		}

		s := r.ledger.streams[r.nameOn(0, "small")]
		was, last := s.acked, len(s.acked)-1
		s.acked = append(slices.Clone(was), entry{n: was[last].n + 1, seq: was[last].seq + 1, term: was[last].term, shared: true})
		finds("loss: ", r.judgeRows) // a shared row is missing
		s.acked = slices.Clone(was)
		s.acked[last].seq, s.acked[last-1].seq = was[last-1].seq, was[last].seq
		finds("disorder: ", r.judgeRows)
		s.acked = slices.Clone(was)
		s.acked[0].seq, s.acked[0].shared = 1<<40, false
		finds("loss: ", r.judgeRows) // a local row is missing without a takeover
		s.acked = was
		given := s.given
		s.given = was[last].seq
		finds("leak: ", r.judgeRows) // a deleted row has returned
		s.given, r.ledger.losses[3] = given, []loss{{term: 1, next: 1 << 40}}
		finds("I8: ", r.judgeRows)
		r.ledger.losses[3] = nil

		r.watch.rises("absorbed_end of chain "+r.chain(0).Chain.String(), 1<<60)
		finds("I6: absorbed_end", r.watch.poll)

		db, err := sql.Open("sqlite", r.site.Dir("catalog.db"))
		r.must(err)
		_, err = db.ExecContext(r.ctx, "DELETE FROM ref WHERE last = (SELECT max(last) FROM ref)")
		r.must(errors.Join(err, db.Close()))
		finds("lacks", r.judgeRows)
		stray := segment.PackKey(segment.Chain{Epoch: 1, Shard: 1}, 1<<30, 1<<30, 0)
		_, err = r.site.store.PutOnce(r.ctx, stray, []byte("stray"), nil)
		r.must(err)
		finds("leak: no ref names "+stray, r.judgeBucket)
		_, err = r.site.store.Delete(r.ctx, slices.Sorted(maps.Keys(retry(r, "read the refs", r.namedKeys)))[:1])
		r.must(err)
		finds("which is gone", r.judgeBucket)
	})
}

// wantFinding checks and clears the findings. An empty want means none.
func wantFinding(t *testing.T, r *report, want string) {
	t.Helper()
	if got := strings.Join(r.findings, "\n"); !strings.Contains(got, want) || want == "" && got != "" {
		t.Errorf("findings %q, want %q", got, want)
	}
	r.findings = nil
}

func TestClientChecks(t *testing.T) {
	r, all := newReport(), []row{{"s", 1, "a", 0}, {"s", 2, "b", 0}, {"s", 5, "c", 0}}
	r.add("records of s", len(all))
	check := func(seen []row, want, wantAfterLoss string) {
		t.Helper()
		r.judgeConsumer(seen, all, false)
		wantFinding(t, r, want)
		r.judgeConsumer(seen, all, true)
		wantFinding(t, r, wantAfterLoss)
		r.judgeOTLP("s", seen)
		wantFinding(t, r, strings.ReplaceAll(want, "consumer", "OTLP"))
	}
	check(all, "", "")
	check(append(all[:3:3], row{"s", 9, "lost", 0}), "consumer", "")
	check([]row{all[0], all[1], all[1]}, "consumer", "consumer")
	for i := range all {
		check(slices.Delete(slices.Clone(all), i, i+1), "consumer", "consumer")
		check(slices.Insert(slices.Clone(all), i, all[i]), "consumer", "")
	}
}
