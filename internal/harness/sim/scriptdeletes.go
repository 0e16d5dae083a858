package sim

import (
	"fmt"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
)

// lateRows deletes a stream while some of its rows are only on the disk of w1. That disk also has
// rows of keptStream, which must survive.
type lateRows struct {
	byPrefix bool
	unknown  bool // the catalog has no row of the stream
	running  bool // w1 accepts more rows after the delete, because it has not noticed the takeover
	// before and after surround the delete. It is forced unless before has replaced w1.
	before, after func(*script)
}

// keptStream shares its part of the horizon with scriptStream.
func keptStream() string {
	for i := 0; ; i++ {
		if name := fmt.Sprint("kept", i); stranded.Hash(name)[:2] == stranded.Hash(scriptStream)[:2] {
			return name
		}
	}
}

func (c lateRows) play(s *script) {
	owner := s.spawn("w1")
	if s.must(s.open(owner)); !c.unknown {
		s.must(s.append(owner, localtier.AckShared))
	}
	s.must(s.append(owner, localtier.AckLocal))
	covered := s.check.acknowledgedIn(scriptStream)
	s.must(s.appendTo(owner, keptStream(), localtier.AckLocal))
	if !c.running {
		s.crash(owner)
	}
	if c.before != nil {
		c.before(s)
	}
	s.removeAsCommand(c.byPrefix)
	if c.running {
		time.Sleep(time.Millisecond)
		s.must(s.append(owner, localtier.AckLocal))
		s.crash(owner)
	}
	if s.check.broken() {
		return
	}
	c.after(s)

	s.applying.Lock()
	defer s.applying.Unlock()
	for _, r := range covered {
		r.deleted = !r.inHistory
	}
	s.expect(!covered[len(covered)-1].inHistory, ruleDelete, "an unpublished row entered the log after its delete")
}

// removeAsCommand is rm --force --purge.
func (s *script) removeAsCommand(byPrefix bool) {
	err := s.purgeAsCommand(byPrefix, true)
	s.expect(err == nil, ruleScript, "%v", err)
}

func (s *script) purgeAsCommand(byPrefix, force bool) error {
	p := s.spawn("op1")
	b, err := broker.New(p.node(), broker.RoleCommand, broker.Options{})
	if err != nil {
		return err
	}
	b.Serve(nil, node.Newest(s.epochs()))
	_, err = removeAlone(p.ctx, b.As(broker.Caller{}), scriptStream, byPrefix, broker.DeleteOptions{Force: force, Purge: true})
	return err
}

// runOnce starts a writer and stops it cleanly.
func (s *script) runOnce(name string) {
	p := s.spawn(name)
	if s.must(s.open(p)); !s.check.broken() {
		s.must(p.writer.Load().Close(p.ctx))
	}
}

func expire(s *script) { time.Sleep(s.cfg.Lease) }

func restart(s *script) { s.runOnce("w1") }

func replace(s *script) { s.runOnce("w2") }

// finishPurges lets the auditor forget the purged streams.
func finishPurges(s *script) {
	for range 3 {
		s.must(s.audit(s.spawn("a1")))
	}
}

// removePrefix deletes a stream by a prefix that no other stream has. Like a delete by name, it
// goes straight to the catalog.
func (p *process) removePrefix(prefix string, o streamops.DeleteOptions) error {
	p.sim.applying.Lock()
	p.removing = prefix
	p.sim.applying.Unlock()
	_, err := streamops.New(p.catalog, p.classes, nil).DeletePrefix(p.ctx, prefix, o)
	return err
}
