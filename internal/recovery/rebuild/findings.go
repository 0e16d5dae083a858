package rebuild

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// maxCorrupt keeps a finding below catalog.MaxStateValue, even with the longest keys. Further slots
// need accept-loss KEY, and other objects a sweep.
const maxCorrupt = 900

// readFinding loads what earlier rebuilds found in a chain.
func (r *run) readFinding(c *chain) {
	if json.Unmarshal(r.state[lostrows.FindingKey(c.Chain)], &c.earlier) != nil { // most chains have none
		c.earlier = lostrows.Finding{}
	}
}

// inherited returns the earlier doubts that no operator has accepted, and that no scan can find again.
func (c *chain) inherited() lostrows.Finding {
	if c.earlier.Accepted {
		return lostrows.Finding{}
	}
	return lostrows.Finding{PrimaryLost: c.earlier.PrimaryLost, Unpublished: c.earlier.Unpublished}
}

// earlierFindings returns those of earlier rebuilds that no operator has accepted.
func (r *run) earlierFindings() (found []lostrows.Finding) {
	for _, c := range r.ordered {
		if c.earlier.HasLoss() && !c.earlier.Accepted {
			found = append(found, c.earlier)
		}
	}
	return found
}

// findings returns the losses that an operator has yet to accept.
func (r *run) findings() (found []lostrows.Finding) {
	byChain := map[segment.Chain]*lostrows.Finding{}
	for _, c := range r.ordered {
		f := c.inherited()
		f.Epoch, f.Shard, f.Shards = c.Epoch, c.Shard, c.top.Shards
		f.Unverified, f.PrimaryLost = c.unverified, f.PrimaryLost || r.caveats.Promoted
		f.Ignored = r.IgnorePossibleLoss || c.earlier.Ignored && !c.earlier.Accepted && len(c.suspects) == 0
		byChain[c.Chain] = &f
	}
	for _, m := range slices.Concat(r.report.Missing, r.estimates) {
		switch f := byChain[m.chain()]; {
		case m.Mirrored:
			f.Unpublished, f.Ignored = true, r.IgnorePossibleLoss
		case r.isAccepted(&m):
		case m.Stream == segment.AuditStream(m.Shard):
			f.Missing.Extend(m.First, m.Last)
			f.Unattributed.Extend(m.First, m.Last)
		default:
			f.Missing.Extend(m.First, m.Last)
		}
	}
	for _, key := range r.corruptKeys() {
		if f := byChain[r.chainOfKey(key)]; f != nil && len(f.Corrupt) < maxCorrupt {
			f.Corrupt = append(f.Corrupt, key)
		}
	}
	for _, c := range r.ordered {
		if f := byChain[c.Chain]; f.HasLoss() {
			found = append(found, *f)
		}
	}
	return found
}

func (r *run) corruptKeys() (keys []string) {
	for key, o := range r.objects {
		if o.corrupt || o.keep && o.kind.Settled() {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// chainOfKey returns the zero chain for a key of no known epoch.
func (r *run) chainOfKey(key string) segment.Chain {
	k, err := segment.ParseKey(key)
	top := catalog.EpochIn(r.epochs, k.Chain.Epoch)
	if err != nil || top == nil {
		return segment.Chain{}
	}
	if k.Kind == segment.KeyStream {
		k.Chain.Shard = segment.ShardOf(k.Stream, top.Shards)
	}
	return k.Chain
}

// saveFindings replaces the unaccepted findings. An accepted one stays unless its chain has a new loss.
func (r *run) saveFindings() (err error) {
	if r.ForReading {
		return nil // it may have scanned only some streams, so the deployment's findings apply
	}
	for _, c := range r.ordered {
		if !c.earlier.Accepted {
			delete(r.state, lostrows.FindingKey(c.Chain))
		}
	}
	if r.Scratch {
		return nil // nobody could accept them, so the caller judges the report
	}
	for _, f := range r.findings() {
		if r.state[lostrows.FindingKey(f.Chain())], err = json.Marshal(&f); err != nil {
			return err
		}
	}
	return nil
}

// Accept ends the reports of these findings, and lets auditors delete the objects that were kept for
// their rows. Marked ranges stay lost. After a failure, call it again.
func Accept(ctx context.Context, cat catalog.Catalog, classes objstore.Classes, findings []lostrows.Finding) error {
	for _, f := range findings {
		for _, key := range f.Corrupt {
			if err := release(ctx, cat, classes, key); err != nil {
				return fmt.Errorf("accept the loss of %s: %w", key, err)
			}
		}
		if err := journal.Batch(ctx, func(ctx context.Context) error { return markAccepted(ctx, cat, f) }); err != nil {
			return fmt.Errorf("accept the loss in shard %d of epoch %d: %w", f.Shard, f.Epoch, err)
		}
	}
	return nil
}

// release hands a kept object to the auditors, who delete it only if no ref needs it.
func release(ctx context.Context, cat catalog.Catalog, classes objstore.Classes, key string) error {
	if !strings.HasPrefix(key, segment.SegPrefix) {
		return cat.Arm(ctx, catalog.DutyReapCheck, key, segment.ClassStandard, 0)
	}
	_, err := check.ProveVoid(ctx, cat, classes, key)
	if errors.Is(err, catalog.ErrNotFound) {
		return nil // the slot does not wait for an operator
	}
	if err != nil {
		return err
	}
	_, err = cat.AcceptLoss(ctx, key, "")
	return err
}

// markAccepted also lets later rebuilds take the chain's refs as complete.
func markAccepted(ctx context.Context, cat catalog.Catalog, f lostrows.Finding) error {
	f.Accepted, f.Corrupt = true, nil
	value, err := json.Marshal(&f)
	if err != nil {
		return err
	}
	_, err = cat.UpdateState(ctx,
		catalog.StateChange{Key: lostrows.FindingKey(f.Chain()), Value: value, Expect: catalog.AnyVersion},
		catalog.StateChange{Key: unverifiedKey(f.Chain()), Delete: true, Expect: catalog.AnyVersion})
	if err != nil {
		return err
	}
	return cat.Audit(ctx, catalog.AuditLoss, f.Chain().String(), "a rebuild's finding was accepted: "+f.String())
}
