package sim

import (
	"context"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/powercut"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// Clients must not notice takeovers and reshards.
const (
	ruleRetry   Rule = "retry"   // a producer's last append is recognised
	ruleBacklog Rule = "backlog" // a consumer gets every stream whole and in order
)

// emptyMachine names the last writer of a run, and its process.
const emptyMachine = "empty"

func newEmptyMachine() *machine {
	m := &machine{name: emptyMachine, disk: powercut.New()}
	m.disk.Quiet()
	return m
}

// lastAppend is a producer's newest append.
type lastAppend struct {
	producer localtier.Producer
	rows     []*record
}

// sending records an append before its first attempt.
func (s *Sim) sending(p localtier.Producer, rows []*record) {
	s.applying.Lock()
	defer s.applying.Unlock()
	s.model.lastAppends[p.ID] = lastAppend{p, rows}
}

// checkContinuity runs last, when the auditor has deleted all the slots it can.
func (s *Sim) checkContinuity() {
	if s.check.broken() {
		return
	}
	s.note("", "end", "retry on an empty disk")
	err := s.calmly(func() error {
		return s.withWriter(newEmptyMachine(), func(p *process, w *localtier.Writer) error {
			s.retryThroughWindow(p.ctx, w)
			rows, err := p.catalog.Chains(p.ctx)
			if err == nil {
				for _, shard := range w.Status() {
					s.checkBacklog(rows, shard.Chain, o(w))
				}
			}
			return err
		})
	})
	if err != nil {
		s.check.violated("end", "retry on an empty disk: %v", err)
	}
}

func (s *Sim) retryLastAppends(ctx context.Context, w *localtier.Writer) {
	for _, id := range sortedKeys(s.model.lastAppends) {
		last := s.model.lastAppends[id]
		first := last.rows[0]
		if !first.isSafe() || s.check.producersDestroyed(first) {
			continue
		}
		rows := make([]segment.Row, len(last.rows))
		for i, r := range last.rows {
			rows[i].Payload = []byte(r.payload)
		}
		got, err := w.AppendWith(ctx, first.stream, rows, localtier.AppendOptions{Producer: last.producer, Ack: localtier.AckLocal})
		if err != nil || got.Epoch != first.chain.Epoch || got.First != first.seq {
			s.check.violated(ruleRetry, "producer %s appended at %s seq %d, but its retry returned %+v, %v", id, first.chain, first.seq, got, err)
			return
		}
	}
}

// checkBacklog compares the chains that a consumer of c reads with the streams' histories.
func (s *Sim) checkBacklog(rows []catalog.ChainRow, c segment.Chain, shards uint32) {
	plan := broker.PlanBacklog(rows, c)
	if edit := s.cfg.Hooks.Backlog; edit != nil {
		edit(&plan, c)
	}
	for _, stream := range streamNames {
		history := slices.Compact(slices.Clone(s.model.stream(stream).chain))
		history = slices.DeleteFunc(history, func(h segment.Chain) bool { return h.Epoch == c.Epoch })
		var read []segment.Chain
		for i := range plan.Chains {
			if slices.Contains(history, plan.Chains[i].Chain) {
				read = append(read, plan.Chains[i].Chain)
			}
		}
		if segment.ShardOf(stream, shards) != c.Shard {
			history = history[:len(read)] // another shard delivers the rest
		}
		if !slices.Equal(read, history) {
			s.check.violated(ruleBacklog, "a consumer of %s reads stream %q from %v, want %v", c, stream, read, history)
		}
	}
}
