package sim

import (
	"testing"
	"time"

	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/server/health"
	"github.com/strandline/strandline/localtier"
)

func (x *silence) reconnect() {
	x.resume()
	time.Sleep(2 * stranded.ForcedPoll)
}

func TestForcedDeleteTrimsOnlyRowsKnownToBeOlder(t *testing.T) {
	t.Parallel()
	writeLate := func(x *silence) { time.Sleep(stranded.ContactTime); x.write() }
	die := func(x *silence) { x.crash(x.owner) }
	asRelease03 := func(x *silence) {
		die(x)
		dir, disk := "/w1/"+scriptChain.String(), x.spawn("w1").machine.disk
		x.must(disk.Remove(dir + "/contact.json"))
		x.must(disk.SyncDir(dir))
	}
	restart := (*silence).restart
	for name, c := range map[string]silentOwner{
		"continues":                       {nil, (*silence).reconnect, 4},
		"continues with newer rows":       {nil, func(x *silence) { x.write(); x.reconnect(); x.writeAndRestart() }, 4},
		"restarts with newer rows":        {nil, (*silence).writeAndRestart, 4},
		"a second delete does not wait":   {nil, func(x *silence) { x.removeAsCommand(true); x.writeAndRestart() }, 4},
		"out of contact":                  {writeLate, restart, 4},
		"out of contact, lease has ended": {func(x *silence) { writeLate(x); die(x); expire(x.script) }, restart, 7},
		"in contact again":                {func(x *silence) { writeLate(x); x.reconnect(); x.write(); die(x) }, restart, 10},
		"0.3.0":                           {asRelease03, restart, 1},
		"0.3.0, lease has ended":          {func(x *silence) { asRelease03(x); expire(x.script) }, restart, 4},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			playScript(t, c.play)
		})
	}
}

func TestForcedDeleteCoversTheLastUpload(t *testing.T) {
	t.Parallel()
	playScript(t, func(s *script) {
		owner := s.publish(s.spawn("w1"))
		s.must(s.append(owner, localtier.AckLocal))
		s.dieBefore(owner, "cat AbsorbSlot", func() error { return owner.writer.Load().Flush(owner.ctx) })
		s.crash(owner)
		s.expectTrim(7, func() {
			s.removeAsCommand(false)
			s.must(s.absorbNext())
		})
	})
}

func TestForcedDeleteTrimsAnUploadAsItIsRegistered(t *testing.T) {
	t.Parallel()
	interrupted := func(x *silence) {
		x.write()
		x.crash(x.owner)
		p := x.spawn("w1")
		x.dieBefore(p, "cat TrimStream", func() error { return x.open(p) })
	}
	for name, after := range map[string]func(*silence){
		"restart": interrupted,
		"before the next poll": func(x *silence) {
			x.pollsHang.Store(true)
			x.resume()
			x.must(x.owner.writer.Load().Flush(x.owner.ctx))
		},
		"before a rebuild": func(x *silence) {
			x.pollsHang.Store(true)
			x.resume()
			x.must(x.owner.writer.Load().Flush(x.owner.ctx))
			x.crash(x.owner)
			x.dropAndRebuild()
			replace(x.script)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			playScript(t, silentOwner{after: after, liveFrom: 4}.play)
		})
	}
}

func (x *silence) expectStatus(pending, alarms int) {
	p := x.spawn("op4")
	st, err := health.Read(p.ctx, p.node(), new(health.AlarmLog))
	if x.must(err); err == nil {
		x.expect(len(st.ForcedDeletes) == pending && len(st.Alarms) == alarms, ruleDelete, "pending in %v, alarms %v", st.ForcedDeletes, st.Alarms)
	}
}

func TestStatusReportsWhatAForcedDeleteLeaves(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		silentOwner
		alarms int
	}{
		"nothing":        {silentOwner{nil, (*silence).restart, 4}, 0},
		"out of contact": {silentOwner{func(x *silence) { time.Sleep(stranded.ContactTime); x.write() }, (*silence).restart, 4}, 1},
		"uploaded late, then replaced": {silentOwner{nil, func(x *silence) {
			x.crash(x.owner)
			p := x.spawn("w1")
			p.catalog = hidesState{p.catalog, "forced.List"} // like release 0.3.0
			x.crash(x.publish(p))
			x.expectStatus(1, 0)
			replace(x.script)
		}, 1}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			playScript(t, silentOwner{c.before, func(x *silence) {
				x.expectStatus(1, 0)
				c.after(x)
				x.expectStatus(0, c.alarms)
			}, c.liveFrom}.play)
		})
	}
}
