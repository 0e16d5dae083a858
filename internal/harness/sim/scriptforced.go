package sim

import (
	"strings"
	"sync"
	"sync/atomic"

	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// silentOwner forces a delete while the polls and uploads of w1 hang. Seqs 1 to 3 precede that.
type silentOwner struct {
	before, after func(*silence)
	liveFrom      segment.Seq
}

type silence struct {
	*script
	owner *process
	// resume lets them through.
	resume func()
	// pollsHang limits that to the uploads.
	pollsHang atomic.Bool
}

func (c silentOwner) play(s *script) {
	owner, resumed := s.spawn("w1"), make(chan struct{})
	x := &silence{script: s, owner: owner, resume: sync.OnceFunc(func() { close(resumed) })}
	defer x.resume()
	owner.intercept = func(c *call) {
		poll := strings.HasPrefix(c.key, statetable.RebuildForced) && calledFrom(".forcedPollLoop")
		if poll || strings.HasPrefix(c.what+" "+c.key, "store put "+segment.SegPrefix) && owner.writer.Load() != nil {
			select {
			case <-resumed:
			case <-owner.ctx.Done():
			}
		}
		if poll && x.pollsHang.Load() {
			<-owner.ctx.Done()
		}
	}
	s.must(s.open(owner))
	if x.write(); c.before != nil {
		c.before(x)
	}
	s.removeAsCommand(false)
	s.expectTrim(c.liveFrom, func() { c.after(x) })
}

// expectTrim allows an action to delete the rows before a seq, and requires it to.
func (s *script) expectTrim(seq segment.Seq, action func()) {
	s.applying.Lock()
	s.check.trims[scriptStream] = segment.Pos{Epoch: scriptChain.Epoch, Seq: seq}
	s.applying.Unlock()
	action()
	s.applying.Lock()
	defer s.applying.Unlock()
	live := s.check.live[scriptStream]
	s.expect(max(live.Seq, 1) == seq, ruleDelete, "the stream is live from %s, want seq %d", live, seq)
}

func (x *silence) write() { x.must(x.append(x.owner, localtier.AckLocal)) }

func (x *silence) restart() {
	x.crash(x.owner)
	restart(x.script)
}

func (x *silence) writeAndRestart() {
	x.write()
	x.restart()
}

// omitsNote never records that a writer is out of contact.
type omitsNote struct{ wal.FS }

func (d omitsNote) Rename(from, to string) error {
	if calledFrom(".checkContact") {
		return nil
	}
	return d.FS.Rename(from, to)
}
