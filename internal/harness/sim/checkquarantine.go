package sim

import (
	"context"
	"log/slog"
	"strings"

	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

const (
	rowsDiscarded = "unacknowledged rows deleted"
	rowsHeld      = "rows held for a week"
)

// discard is a range of rows that a writer deleted as never acknowledged.
type discard struct {
	machine             *machine
	chain               string
	first, rows         segment.Seq
	firstTerm, lastTerm segment.Term
}

func (d discard) covers(r *record) bool {
	inTerms := d.firstTerm <= r.term && r.term <= d.lastTerm
	inSeqs := d.first <= r.seq && r.seq < d.first+d.rows
	return inTerms && inSeqs && r.machine == d.machine && r.chain.String() == d.chain
}

// discardWatcher collects the discards from a writer's log.
type discardWatcher struct {
	slog.Handler
	p *process
}

func (w discardWatcher) Enabled(ctx context.Context, level slog.Level) bool {
	return level == slog.LevelInfo || w.Handler.Enabled(ctx, level)
}

func (w discardWatcher) Handle(ctx context.Context, line slog.Record) error {
	if strings.Contains(line.Message, "never acknowledged") {
		values := map[string]slog.Value{}
		for a := range line.Attrs {
			values[a.Key] = a.Value
		}
		w.p.hit(rowsDiscarded)
		s := w.p.sim
		s.mu.Lock()
		s.discards = append(s.discards, discard{
			machine: w.p.machine, chain: values["chain"].String(),
			first: segment.Seq(values["first_seq"].Uint64()), rows: segment.Seq(values["rows"].Uint64()),
			firstTerm: segment.Term(values["first_term"].Uint64()), lastTerm: segment.Term(values["last_term"].Uint64()),
		})
		s.mu.Unlock()
	}
	return w.Handler.Handle(ctx, line)
}

// discardsJustified checks, without exemptions, that no acknowledged position was discarded.
// Kafka records have none, so kept checks those.
func (k *checker) discardsJustified() {
	for _, d := range k.sim.discards {
		for _, r := range k.model.records {
			if r.acked != "" && !r.inHistory && d.covers(r) {
				k.violated("I1", "%q was acknowledged as %s at %s seq %d, and its writer deleted it as unacknowledged", short(r.payload), r.acked, r.chain, r.seq)
			}
		}
	}
}

// checkNothingQuarantined runs in the recommended configuration, after every writer has restarted.
// It allows only rows that expire by themselves and are not reported.
func (s *Sim) checkNothingQuarantined() error {
	for _, name := range sortedKeys(s.machines) {
		all, err := localtier.ListQuarantineOn(context.Background(), s.machines[name].disk, "/"+name)
		if err != nil {
			return err
		}
		for _, q := range all {
			if held := !q.Expires.IsZero() && q.Provisional; held {
				s.cover.hitLocked(s, rowsHeld)
				continue
			}
			if !s.check.promisesContinuity() {
				continue
			}
			s.check.violated(ruleUnattended, "no row was lost, and %s holds %d quarantined rows (judged: %t)", q.Dir, q.Rows, q.Judged)
		}
	}
	return nil
}
