package localtier

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/limittest"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/objstore"
)

// limitPair is two automatic writers with one shard, and one side of a time limit.
type limitPair struct {
	*network
	*limittest.Case
	owner, standby *fleetWriter
}

func checkPairLimit(t *testing.T, minimum Ack, l limittest.Limit, step func(limitPair) (inTime bool)) {
	t.Helper()
	if testing.Short() {
		t.Skip("it starts two writers for each case")
	}
	l.Each(t, func(t *testing.T, c *limittest.Case) (inTime bool) {
		withFleet(t, 1, func(f *fleet) {
			n := &network{fleet: f}
			if minimum != AckLocal {
				n.require(minimum)
			}
			measured := func(o *Options) {
				cat := o.Catalog
				if c.Delays.Catalog > 0 {
					cat = withSlowHeartbeats(cat, minimum)
				}
				o.Catalog = c.Catalog(cat)
			}
			p := limitPair{n, c, n.join("a", measured), n.join("b", measured)}
			time.Sleep(10 * time.Second)
			inTime = step(p)
		})
		return inTime
	})
}

// withSlowHeartbeats delays them just enough for a writer to announce slack.
func withSlowHeartbeats(cat catalog.Catalog, minimum Ack) catalog.Catalog {
	takes := 400 * time.Millisecond
	if minimum == AckLocal {
		takes = 1400 * time.Millisecond
	}
	return verbs.Around(cat, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
		if v.Name == "UpdateState" && wakeup.Sleep(ctx, takes) != nil {
			return catalog.ErrUnavailable
		}
		return do(ctx)
	})
}

// haltLoops stops the heartbeats, so that the test can take the loop's steps.
func (p limitPair) haltLoops() {
	p.standby.auto.halt(p.Context())
	p.owner.auto.halt(p.Context())
}

// slackRounding is by how much the slack exceeds 16 round trips, because it is raised to the next second.
func (p limitPair) slackRounding() time.Duration {
	if p.Delays.Catalog == 0 {
		return 0
	}
	return time.Second
}

func (p limitPair) ownerServes() bool {
	_, _, err := p.owner.Local(p.Context(), "s")
	return err == nil
}

func (p limitPair) handsOver() bool {
	err := p.owner.auto.give(p.Context(), p.owner.held()[0], p.standby.auto.self)
	if kept := len(p.owner.held()) == 1; kept != (err != nil) {
		p.Errorf("the owner kept the shard: %t, after %v", kept, err)
	}
	return err == nil
}

func TestTimeLimitOfReadsAfterAHeartbeat(t *testing.T) {
	t.Parallel()
	for minimum, usual := range map[Ack]time.Duration{AckShared: 1500 * time.Millisecond, AckLocal: 5 * time.Second} {
		checkPairLimit(t, minimum, limittest.Limit{Usual: usual, Trips: 16}, func(p limitPair) bool {
			noError(p.T, p.owner.put(AckShared))
			<-*p.owner.auto.trust.renewed.Load()
			p.haltLoops()
			p.owner.noCatalog.Store(true)
			time.Sleep(p.Takes)
			return p.ownerServes()
		})
	}
}

func TestTimeLimitOfSilenceWithAFailedProbe(t *testing.T) {
	t.Parallel()
	checkPairLimit(t, AckShared, limittest.Limit{Usual: 1250 * time.Millisecond, Trips: 16, Margin: time.Second}, func(p limitPair) bool {
		p.routes.Store("* a", refused)
		p.owner.noCatalog.Store(true)
		time.Sleep(p.Takes + p.slackRounding())
		return p.standby.Term(0) == 0
	})
}

func TestTimeLimitOfReadinessWithoutHeartbeats(t *testing.T) {
	t.Parallel()
	checkPairLimit(t, AckShared, limittest.Limit{Usual: 10 * time.Second, Trips: 16}, func(p limitPair) bool {
		p.owner.noCatalog.Store(true)
		p.standby.noCatalog.Store(true)
		time.Sleep(p.Takes)
		return p.owner.Ready() == nil
	})
}

func TestTimeLimitOfAClaimsCheck(t *testing.T) {
	t.Parallel()
	checkPairLimit(t, AckShared, limittest.Limit{Usual: 5 * time.Second, Trips: 16}, func(p limitPair) bool {
		p.haltLoops()
		time.Sleep(25 * time.Second) // the last heartbeat is no longer trusted
		p.Stall()
		return p.ownerServes()
	})
}

func TestTimeLimitOfUploadsBeforeAHandover(t *testing.T) {
	t.Parallel()
	checkPairLimit(t, AckLocal, limittest.Limit{Usual: 30 * time.Second, Trips: 16}, func(p limitPair) bool {
		noError(p.T, p.owner.put(AckLocal))
		p.haltLoops()
		p.Stall()
		return p.handsOver()
	})
}

func TestTimeLimitOfAppendsDuringAHandover(t *testing.T) {
	t.Parallel()
	checkPairLimit(t, AckShared, limittest.Limit{Usual: 5 * time.Second, Trips: 16}, func(p limitPair) bool {
		p.haltLoops()
		inFlight := &p.owner.held()[0].auto.appends
		inFlight.Add(1)
		time.AfterFunc(p.Takes, func() { inFlight.Add(-1) })
		return p.handsOver()
	})
}

func TestTimeLimitOfABucketProbe(t *testing.T) {
	t.Parallel()
	limittest.Limit{Usual: 2500 * time.Millisecond, Requests: 4}.Each(t, func(t *testing.T, c *limittest.Case) (inTime bool) {
		withFleet(t, 1, func(f *fleet) {
			w := (&network{fleet: f}).joinDistant("a")
			a := w.auto
			a.halt(f.Context())
			w.distance.Store(&distance{bucket: c.Delays.Bucket})
			for range 5 {
				noError(f.T, a.probeBucket(f.Context(), time.Minute))
			}
			w.distance.Store(&distance{bucket: c.Takes})
			a.serving, a.bucketErr, a.probed, a.probedAt = false, objstore.ErrUnavailable, nil, time.Time{}
			a.probe(f.Context())
			inTime = a.bucketErr == nil
			w.distance.Store(&distance{})
		})
		return inTime
	})
}

func TestTimeLimitOfAHeartbeat(t *testing.T) {
	t.Parallel()
	checkPairLimit(t, AckShared, limittest.Limit{Usual: 5 * time.Second, Trips: 16}, func(p limitPair) bool {
		p.haltLoops()
		p.Stall()
		_, err := p.owner.auto.renewTrust(p.Context())
		return err == nil
	})
}

func TestTimeLimitOfAClaimsUpdate(t *testing.T) {
	t.Parallel()
	checkPairLimit(t, AckShared, limittest.Limit{Usual: 5 * time.Second, Trips: 16}, func(p limitPair) bool {
		p.haltLoops()
		a := p.owner.held()[0].auto
		version, err := a.checkClaim(p.Context())
		noError(p.T, err)
		p.Stall()
		err = a.withClaim(p.Context(), func(ctx context.Context) error {
			return a.swapClaim(ctx, assign.Claim{Member: a.member, Version: version})
		})
		return err == nil
	})
}

func TestTimeLimitOfRecordingACleanEnd(t *testing.T) {
	t.Parallel()
	checkPairLimit(t, AckShared, limittest.Limit{Usual: time.Second, Trips: 16}, func(p limitPair) bool {
		p.haltLoops()
		s := p.owner.held()[0]
		p.Stall()
		s.recordCleanEnd(p.Context())
		terms, err := stranded.CleanTerms(p.Context(), s.catalog, s.chain)
		noError(p.T, err)
		return len(terms) == 1
	})
}

func TestTimeLimitOfDeletingAMembersRecord(t *testing.T) {
	t.Parallel()
	checkPairLimit(t, AckShared, limittest.Limit{Usual: time.Second, Trips: 16}, func(p limitPair) bool {
		p.haltLoops()
		a := p.standby.auto
		p.Stall()
		noError(p.T, a.close(p.Context()))
		_, err := a.w.opts.Catalog.GetState(p.Context(), assign.MemberPrefix+a.id)
		return errors.Is(err, catalog.ErrNotFound)
	})
}

func TestTimeLimitOfTheMirrorBeforeAnUpload(t *testing.T) {
	t.Parallel()
	checkPairLimit(t, AckLocal, limittest.Limit{Usual: time.Second, Trips: 4}, func(p limitPair) bool {
		noError(p.T, p.owner.opts.mirror.Enable(p.Context()))
		noError(p.T, p.owner.put(AckShared))   // opens the gate
		noError(p.T, p.owner.put(AckMirrored)) // creates the key
		before := p.owner.Status()[0].MirrorFallbacks
		p.Stall()
		noError(p.T, p.owner.put(AckMirrored))
		return p.owner.Status()[0].MirrorFallbacks == before
	})
}

func TestTimeLimitOfSilenceWithoutAFailedProbe(t *testing.T) {
	t.Parallel()
	checkPairLimit(t, AckShared, limittest.Limit{Usual: 10 * time.Second, Trips: 16, Margin: 2 * time.Second}, func(p limitPair) bool {
		p.owner.auto.halt(p.Context())
		time.Sleep(p.Takes + p.slackRounding())
		return p.standby.Term(0) == 0
	})
}

func TestTimeLimitOfAShardsLease(t *testing.T) {
	t.Parallel()
	limittest.Limit{Usual: 5 * time.Minute}.Check(t, func(t *testing.T, c *limittest.Case) bool {
		w := newWorld(t, 1)
		cat := &awayCatalog{Catalog: w.cat}
		a := w.open("a", func(o *Options) { o.Catalog, o.Config.LeaseTime = cat, 0 })
		cat.away.Store(true)
		time.Sleep(c.Takes)
		err := w.append(a, "s", AckLocal, "row")
		if !errors.Is(err, ErrLeaseLost) {
			noError(t, err)
		}
		cat.away.Store(false)
		w.mustClose(a)
		return err == nil
	})
}
