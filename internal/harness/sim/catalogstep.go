package sim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// newCatalog is c with every verb of the process a step. So is each item of a batch.
// Close ends nothing: the catalog is everybody's.
func newCatalog(p *process, c catalog.Catalog) catalog.Catalog {
	return stepCatalog{memory.Unbatched(verbs.Around(c, p.verb)), p}
}

type stepCatalog struct {
	catalog.Catalog
	p *process
}

// Close implements catalog.Catalog.
func (stepCatalog) Close() error { return nil }

// TrimStreams makes each trim a step of its own, unless they must check consumers, must spare later rows or are of partitions.
func (c stepCatalog) TrimStreams(ctx context.Context, cuts []catalog.StreamCut) ([]catalog.Stream, error) {
	c.p.beforeIdleCommit(cuts)
	needsBatch := func(cut catalog.StreamCut) bool {
		return cut.AckedIn != segment.Chain{} || cut.Through != segment.Pos{} || topic.DefaultPrefix.Has(cut.Name)
	}
	if slices.ContainsFunc(cuts, needsBatch) {
		return c.Catalog.TrimStreams(ctx, cuts)
	}
	out := make([]catalog.Stream, len(cuts))
	for i, cut := range cuts {
		var err error
		if cut.Delete {
			out[i], err = c.DeleteStream(ctx, cut.Name)
		} else {
			out[i], err = c.TrimStream(ctx, cut.Name, cut.Below)
		}
		if err != nil {
			return nil, fmt.Errorf("stream %q: %w", cut.Name, err)
		}
	}
	return out, nil
}

func (c stepCatalog) Server() catalog.Server { return stepServer{c.Catalog.Server(), c.p} }

type stepServer struct {
	catalog.Server
	p *process
}

// Timeline is a step, because it is a request that can fail, or arrive after a promotion.
func (s stepServer) Timeline(ctx context.Context) (string, error) {
	if err := s.p.verb(ctx, verbs.Verb{Name: "Timeline"}, func(context.Context) error { return nil }); err != nil {
		return "", err
	}
	return s.Server.Timeline(ctx)
}

// verb makes one verb.
func (p *process) verb(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
	p.delayTaker(ctx, v.Name)
	if v.Name == "Chain" || v.Name == "ListState" {
		p.countWait()
	}
	delay := p.sim.cfg.slow.catalogDelay(v.Mutates)
	p.travel(ctx, delay)
	if err := ctx.Err(); err != nil {
		return notAsked(ctx, v.Name)
	}
	var err error
	c := &call{p: p, what: "cat " + v.Name, key: keyOf(v.About...), mutates: v.Mutates}
	if p.sim.cfg.looksForAbsentImport(c) || looksForZones(c) {
		return do(ctx)
	}
	c.apply = func(fate) {
		if v.Name == "AcceptLoss" {
			p.sim.check.accepting(v.About[0].(string))
		}
		if err = do(context.WithoutCancel(ctx)); err == nil && v.Name == "CommitRewrite" {
			p.sim.committed(p, v.About[0].(catalog.Rewrite))
		}
		err = p.confirm(ctx, v, err)
	}
	f := p.awaitResponse(ctx, c, delay)
	switch f.kind {
	case FaultNone:
		return err
	case FaultNoStandby:
		if err != nil {
			return err // nothing was committed
		}
		return fmt.Errorf("%w: %s: %w: %s", catalog.ErrAmbiguous, v.Name, errInjected, f.kind)
	case faultUnmade:
		return notAsked(ctx, v.Name)
	}
	kind := catalog.ErrUnavailable
	if c.mutates && (f.kind == FaultLost || f.kind == FaultLate || f.kind == FaultTimeout || f.kind == FaultDead || f.kind == FaultCrashAfter) {
		kind = catalog.ErrAmbiguous
	}
	return fmt.Errorf("%w: %s: %w: %s", kind, v.Name, errInjected, f.kind)
}

// notAsked is the answer to a caller whose ctx is over.
func notAsked(ctx context.Context, verb string) error {
	return fmt.Errorf("%w: %s: %w", catalog.ErrUnavailable, verb, context.Cause(ctx))
}

// keyOf names what a verb is about, without what differs between two runs of a seed:
// UUIDs and nonces.
func keyOf(args ...any) string {
	var b strings.Builder
	for _, a := range args {
		b.WriteByte(' ')
		b.WriteString(aboutOf(a))
	}
	return strings.TrimPrefix(b.String(), " ")
}

func aboutOf(a any) string {
	switch a := a.(type) {
	case string:
		if strings.HasPrefix(a, statetable.SessionBeats) {
			return statetable.SessionBeats // a random UUID follows
		}
		return a
	case catalog.Acquire:
		return fmt.Sprintf("%s term %d resume %t steal %t", a.Chain, a.Expect, a.Resume, a.Steal)
	case catalog.Absorb:
		return fmt.Sprintf("%s term %d by %d void %t", a.Key, a.Slot.Term, a.CallerTerm, a.Void)
	case catalog.Announce:
		return fmt.Sprintf("%s for %s %s", a.Key, a.Holder.Duty, a.Holder.ID)
	case catalog.Rewrite:
		return fmt.Sprintf("%s %d runs", a.Key, len(a.Runs))
	case catalog.Holder:
		return fmt.Sprintf("%s %s %s", a.Duty, a.ID, a.Owner)
	case catalog.MarkerRef:
		return fmt.Sprintf("%s %s", a.Duty, a.ID)
	case catalog.Take:
		return fmt.Sprintf("%v %s", a.Duties, a.Owner)
	case catalog.PlanRequest:
		return fmt.Sprintf("%s %s..%s", a.Stream, a.From, a.To)
	case catalog.Watermark:
		return fmt.Sprintf("%s seq %d", a.Chain, a.Seq)
	case catalog.Topology:
		return fmt.Sprintf("epoch %d", a.Epoch)
	case catalog.Retention:
		return string(a.Mode)
	case segment.Chain:
		return a.String()
	case []catalog.MarkerRef:
		return fmt.Sprintf("%d markers", len(a))
	case []catalog.Ref:
		if len(a) == 0 {
			return "no refs"
		}
		return fmt.Sprintf("%d refs from %s %s", len(a), a[0].Stream, a[0].FirstPos())
	case *catalog.Ref:
		if a == nil {
			return "first"
		}
		return a.Key
	case time.Duration:
		return a.String()
	}
	return fmt.Sprint(a)
}
