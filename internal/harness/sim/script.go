package sim

import (
	"context"
	"strings"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// ruleScript: a script reaches the state that it is meant to test. No plant may rely on it.
const ruleScript Rule = "script"

// A script replaces the random part of a run with a fixed sequence of actions on one shard and
// one stream. All rules and the end of the run apply as usual. After a finding, the remaining
// actions do nothing.
type script struct {
	*Sim
	started  []*process
	triggers map[*atomic.Bool]string // whether each has fired
}

var (
	scriptChain  = segment.Chain{Epoch: 1}
	scriptStream = streamNames[0]
)

// scripted tunes a run to follow a script, with two buckets.
func scripted(actions func(*script)) func(*Config) {
	return func(cfg *Config) {
		cfg.script, cfg.Writers, cfg.Shards, cfg.Buckets = actions, 3, 1, 2
		cfg.Rollback, cfg.Drop, cfg.Rates = false, false, Rates{}
	}
}

func (s *Sim) runScript() {
	sc := &script{Sim: s, triggers: map[*atomic.Bool]string{}}
	sc.must(s.calmly(func() error {
		s.cfg.script(sc)
		for _, p := range sc.started {
			sc.crash(p)
		}
		for fired, name := range sc.triggers {
			sc.expect(fired.Load(), ruleScript, "%s never happened", name)
		}
		return nil
	}))
}

func (s *script) expect(ok bool, rule Rule, format string, args ...any) {
	if !ok && !s.check.broken() {
		s.check.violated(rule, format, args...)
	}
}

func (s *script) must(err error) { s.expect(err == nil, ruleScript, "%v", err) }

// chainRow returns the checker's copy of the shard's row, which background steps also update.
func (s *script) chainRow() catalog.ChainRow {
	s.applying.Lock()
	defer s.applying.Unlock()
	return s.check.rows[scriptChain]
}

// spawn creates a process. A writer finds what was synced to its disk.
func (s *script) spawn(name string) *process {
	p, err := s.newProcess(name)
	if err != nil {
		panic(err) // the same configuration has already created the deployment
	}
	if p.machine = s.machines[name]; p.machine != nil {
		p.machine.disk = p.machine.disk.Cut(0)
	}
	s.started = append(s.started, p)
	return p
}

// spawnWithoutWitness creates a process that, like one of the first release, never advances the witness.
func (s *script) spawnWithoutWitness(name string) *process {
	p := s.spawn(name)
	p.catalog = skipsWitness{p.catalog, witness.ErrNoWitness}
	return p
}

// before runs do once, before the first call of p whose line in the trace starts with prefix.
func (s *script) before(p *process, prefix string, do func(*call)) {
	fired := new(atomic.Bool)
	s.triggers[fired] = p.name + " " + prefix
	p.intercept = func(c *call) {
		if strings.HasPrefix(c.what+" "+c.key, prefix) && !fired.Swap(true) {
			do(c)
		}
	}
}

// quiesce returns once every other goroutine waits for time to pass.
func quiesce() { time.Sleep(time.Nanosecond) }

// open starts a writer that takes the shard without waiting for a lease.
func (s *script) open(p *process) error {
	if s.check.broken() {
		return nil
	}
	defer quiesce()
	o := p.writerOptions(node.Newest(s.epochs()))
	o.Steal = true
	w, err := localtier.Open(p.ctx, o)
	p.writer.Store(w)
	p.outcome(err)
	return err
}

// publish opens a writer and has it publish one slot.
func (s *script) publish(p *process) *process {
	s.must(s.open(p))
	s.must(s.append(p, localtier.AckShared))
	return p
}

// append appends three rows.
func (s *script) append(p *process, ack localtier.Ack) error { return s.appendTo(p, scriptStream, ack) }

func (s *script) appendTo(p *process, stream string, ack localtier.Ack) error {
	if s.check.broken() {
		return nil
	}
	defer quiesce()
	recs := s.model.attempt(p, stream, 3, 40)
	rows := make([]segment.Row, len(recs))
	for i, r := range recs {
		rows[i].Payload = []byte(r.payload)
	}
	ctx, cancel := context.WithTimeout(p.ctx, time.Hour)
	defer cancel()
	res, err := p.writer.Load().Append(ctx, stream, rows, ack)
	if err == nil {
		s.check.acknowledged(p, recs, res, ack)
	}
	return err
}

func (s *script) crash(p *process) {
	s.kill(p, "a script")
	if w := p.writer.Swap(nil); w != nil {
		_ = w.Close(p.ctx) // fails, because the process is dead
	}
	quiesce()
}

// audit runs the given duties, or all, often enough for every grace to pass.
func (s *script) audit(p *process, duties ...catalog.Duty) error {
	a, err := p.newAuditor(true, duties...)
	for n := 0; n < 4 && err == nil && !s.check.broken(); n++ {
		time.Sleep(s.cfg.OrphanGrace + time.Second)
		_, err = a.Once(p.ctx, auditor.OnceOptions{})
	}
	if a != nil {
		s.summed(a.Summary())
	}
	return err
}

// trim deletes the stream's rows before a seq.
func (s *script) trim(p *process, seq segment.Seq) error {
	at := segment.Pos{Epoch: scriptChain.Epoch, Seq: seq}
	s.applying.Lock()
	s.check.trims[scriptStream] = at
	s.applying.Unlock()
	trimmed, err := p.catalog.TrimStream(p.ctx, scriptStream, at)
	if err == nil {
		s.check.trimAcknowledged(trimmed)
	}
	return err
}

// retainOneRow sets the shortest retention.
func (s *script) retainOneRow() {
	p := s.spawn("op1")
	s.retained = true
	_, err := p.catalog.SetRetention(p.ctx, scriptChain.Epoch, catalog.Retention{Mode: catalog.RetentionInterest, Rows: 1, SegmentBytes: 1000, MinSegments: 1})
	s.must(err)
}

// dieBefore kills p before a call. The returned function delivers that call late.
func (s *script) dieBefore(p *process, prefix string, action func() error) (deliver func()) {
	var sent *call
	s.before(p, prefix, func(c *call) {
		sent = c
		s.kill(p, "before "+prefix)
	})
	s.expect(action() != nil, ruleScript, "%s succeeded without %s", p.name, prefix)
	return func() {
		if s.expect(sent != nil, ruleScript, "%s never sent %s", p.name, prefix); !s.check.broken() {
			s.took(sent, fate{kind: FaultLateApplied})
			s.perform(sent, fate{})
		}
	}
}

func (s *script) backUp() { s.back.backup = s.cat.Snapshot() }

// restore rolls the catalog back to the backup. detected is whether the witness must show that.
func (s *script) restore(detected bool) {
	if s.expect(s.back.backup != nil, ruleScript, "no backup was taken"); !s.check.broken() {
		s.rollBack()
	}
	s.expect(s.back.stale == detected, ruleScript, "the witness shows the rollback: %t, want %t", s.back.stale, detected)
}

// unlessStale drops the error with which a process refuses a stale catalog.
func unlessStale(err error) error {
	if witness.IsStale(err) {
		return nil
	}
	return err
}

// loseSlot deletes a slot from the given buckets and returns its key.
func (s *script) loseSlot(id segment.ID, from ...*bucket) string {
	s.applying.Lock()
	defer s.applying.Unlock()
	key := segment.SlotKey(scriptChain, id)
	for _, b := range from {
		s.expect(b.stands(key), ruleScript, "%s is not in %s", key, b.Name())
		s.take(b, key)
	}
	return key
}
