package sim

import (
	"context"
	"log/slog"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

const rowsDiscarded = "unacknowledged rows deleted"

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

// unverifiable is a directory that a restarted writer kept because the database had changed too.
type unverifiable struct {
	dir       string
	writtenIn catalog.Session
}

func valuesOf(line slog.Record) map[string]slog.Value {
	values := map[string]slog.Value{}
	for a := range line.Attrs {
		values[a.Key] = a.Value
	}
	return values
}

// discardWatcher collects the discards and the unverifiable directories from a writer's log.
type discardWatcher struct {
	slog.Handler
	p *process
}

func (w discardWatcher) Enabled(ctx context.Context, level slog.Level) bool {
	return level == slog.LevelInfo || w.Handler.Enabled(ctx, level)
}

func (w discardWatcher) Handle(ctx context.Context, line slog.Record) error {
	if strings.Contains(line.Message, "cannot check which rows were mirrored") {
		w.p.hit("unverifiable rows kept")
		values, s := valuesOf(line), w.p.sim
		s.mu.Lock()
		s.unverifiable = append(s.unverifiable, unverifiable{values["dir"].String(), catalog.Session(values["written_in"].String())})
		s.mu.Unlock()
	}
	if strings.Contains(line.Message, "never acknowledged") {
		values := valuesOf(line)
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

// quarantineJustified checks a directory that is still quarantined after every writer has restarted.
// In the recommended configuration, that takes both a restart of its writer and a new database session.
func (k *checker) quarantineJustified(q localtier.Quarantine) {
	session, err := k.sim.cat.Session(context.Background())
	bothRestarted := func(u unverifiable) bool { return u.dir == q.Dir && u.writtenIn != session }
	if err != nil || !q.Judged || !slices.ContainsFunc(k.sim.unverifiable, bothRestarted) {
		k.violated(ruleUnattended, "no row was lost, and %s holds %d quarantined rows (judged: %t)", q.Dir, q.Rows, q.Judged)
	}
}
