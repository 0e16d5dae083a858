package health

import (
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/cleaned"
	"github.com/strandline/strandline/internal/mirror/acklevel"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/server/volumes"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/internal/streams/streamops"
)

// From a round trip of distantCatalog, a status reads concurrentParts at a time. A nearer database
// is not worth the additional connections.
const (
	distantCatalog  = 20 * time.Millisecond
	concurrentParts = 3
)

var errStillOpening = fmt.Errorf("%w: the catalog and the bucket could not be opened in time", catalog.ErrUnavailable)

// Read reads the catalog. If ctx expires meanwhile, the status is Incomplete.
func Read(ctx context.Context, n *node.Node, alarms *AlarmLog) (*Status, error) {
	st := &Status{
		Time: time.Now().UTC(), Chains: []Chain{}, Shards: []Shard{}, Epochs: []Epoch{}, Alarms: []Alarm{},
		Refs: map[string]int64{}, Markers: map[string]Markers{}, Intents: map[string]int64{},
	}
	r := reading{Status: st, node: n, alarmLog: alarms}
	if err := r.all(ctx); err != nil {
		return st, st.Interrupt(ctx, n, err)
	}
	if n.Partial() {
		st.Incomplete = &Incomplete{Reason: errOutOfTime.Error(), CatalogResponds: true}
	}
	return st, nil
}

// reading fills in a status. Its parts run after owners, and set different fields.
type reading struct {
	*Status
	node     *node.Node
	alarmLog *AlarmLog
	state    catalog.StateStore
	rows     []catalog.ChainRow
}

func (r *reading) all(ctx context.Context) (err error) {
	if r.node.Catalog == nil {
		return errStillOpening
	}
	r.state = r.node.Catalog
	// The probe comes first, because it also works while hanging commits block the other reads.
	if r.Standby, err = readStandby(ctx, r.node); err != nil {
		return err
	}
	if err := r.owners(ctx); err != nil {
		return err
	}
	if r.node.Latency().Catalog >= distantCatalog {
		return concurrently(ctx, r.alarms, r.losses, r.counts, r.settings, r.backlogs, r.unpublished)
	}
	// The last two may wait for the bucket.
	for _, part := range []func(context.Context) error{r.losses, r.settings, r.backlogs, r.alarms, r.counts, r.unpublished} {
		if err := part(ctx); err != nil {
			return err
		}
	}
	return nil
}

func concurrently(ctx context.Context, parts ...func(context.Context) error) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(concurrentParts)
	for _, part := range parts {
		g.Go(func() error { return part(ctx) })
	}
	return g.Wait()
}

// owners finds the writers, which can name a slow dependency even if nothing else can be read.
func (r *reading) owners(ctx context.Context) error {
	cat := r.node.Catalog
	now, err := cat.Now(ctx)
	if err != nil {
		return err
	}
	r.Time, r.Deployment, r.reached = now.UTC(), r.node.Deployment, true
	if r.rows, err = cat.Chains(ctx); err != nil {
		return err
	}
	for i := range r.rows {
		r.Chains = append(r.Chains, chainOf(&r.rows[i]))
	}
	tops, err := cat.Topologies(ctx)
	if err != nil {
		return err
	}
	r.Epochs, r.Untaken = epochsOf(tops, r.rows), UntakenOf(tops, r.rows, now)
	return r.readWriters(ctx, cat, tops)
}

// losses reads what may have been lost, and then the volumes, whose verdicts depend on that.
func (r *reading) losses(ctx context.Context) (err error) {
	if err := r.readDatabase(ctx, r.node); err != nil {
		return err
	}
	if r.Stranded, err = stranded.List(ctx, r.state); err != nil {
		return err
	}
	if r.RebuildLosses, err = lostrows.Unaccepted(ctx, r.state); err != nil {
		return err
	}
	if r.OffsetGaps, err = readOffsetGaps(ctx, r.state); err != nil {
		return err
	}
	records, err := volumes.List(ctx, r.state)
	if err != nil {
		return err
	}
	r.addVolumes(records)
	return nil
}

func (r *reading) settings(ctx context.Context) error {
	rules, _, err := catalog.ReadPrefixRules(ctx, r.state)
	if err != nil {
		return err
	}
	r.ExpiryHeld = rules.Held()
	delete(rules, catalog.ExpiryHold)
	r.RetentionRules = len(rules)
	missing, err := statetable.Missing(ctx, r.node.Catalog)
	if err != nil {
		return err
	}
	r.NoStateTable = missing
	if r.MinAck, err = acklevel.ReadMinimum(ctx, r.node.Catalog); err != nil {
		return err
	}
	r.layout = r.node.Layout
	if r.layout == acklevel.Database && r.MinAck == acklevel.Local {
		r.chosen, err = acklevel.ReadChoices(ctx, r.node.Catalog)
	}
	return err
}

func (r *reading) backlogs(ctx context.Context) error {
	forced, err := stranded.ListForced(ctx, r.state)
	if err != nil {
		return err
	}
	for _, f := range forced {
		if f.State == stranded.Committed && !slices.Contains(r.ForcedDeletes, f.Shard) {
			r.ForcedDeletes = append(r.ForcedDeletes, f.Shard)
		}
	}
	if r.Stalls, err = readStalls(ctx, r.state, r.Time); err != nil {
		return err
	}
	dead, err := catalog.DeadObjects(ctx, r.node.Catalog, "")
	if err != nil {
		return err
	}
	r.Dead = catalog.SumDead(dead, r.Time)
	if len(dead) > 0 {
		schedule, err := readScheduleOf(ctx, r.node.Catalog, dead)
		if err != nil {
			return err
		}
		r.DeadRemoval = schedule.removalOf(dead)
	}
	if r.Receipts, err = erasure.CountPending(ctx, r.state, r.Time); err != nil {
		return err
	}
	if r.Cleaning, err = cleaned.Sum(ctx, r.state, r.Time); err != nil {
		return err
	}
	samples, _, err := streamops.ReadLagHistory(ctx, r.state)
	if last := len(samples) - 1; last >= 0 {
		r.Lag = &streamops.LagSample{Time: samples[last].Time, Total: samples[last].Total}
	}
	return err
}

func (r *reading) alarms(ctx context.Context) error {
	alarms, err := r.alarmLog.recent(ctx, r.node.Catalog, r.Time)
	r.Alarms = append(r.Alarms, alarms...)
	return err
}

func (r *reading) counts(ctx context.Context) error {
	counts, err := r.node.Catalog.Status(ctx)
	if err != nil {
		return err
	}
	r.addCounts(&counts)
	return nil
}

// unpublished finds the rows that only the catalog has, or only the bucket.
func (r *reading) unpublished(ctx context.Context) (err error) {
	if r.node.Partial() { // the bucket may be another deployment's
		return nil
	}
	if r.Mirror, err = readMirror(ctx, r.node, r.rows); err != nil {
		return err
	}
	if r.node.Witness == nil || r.CommitsStalled() {
		return nil
	}
	slots, err := r.node.Witness.Unregistered(ctx)
	for _, s := range slots {
		r.Unregistered = append(r.Unregistered, s.Key)
		if s.Temporary {
			r.registering = append(r.registering, s)
		}
	}
	return err
}
