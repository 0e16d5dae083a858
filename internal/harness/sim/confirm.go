package sim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/standby"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/catalog/verbs"
)

const (
	readHeldBack = "database read held back without the standby"
	readRepeated = "database read repeated without the standby"
)

// confirm applies standby.Acknowledged to a catalog operation that has just run, as the PostgreSQL
// driver does. It returns what the caller gets. Sim.applying is held.
func (p *process) confirm(ctx context.Context, v verbs.Verb, outcome error) error {
	s := p.sim
	if !s.cfg.maintenance.losesStandby() || s.cfg.Hooks.UnconfirmedReads || errors.Is(outcome, catalog.ErrUnavailable) {
		return outcome
	}
	connected := s.db.standby.Load() == nil
	if v.Mutates && outcome == nil {
		p.noteWrite(v, connected)
		return nil
	}
	err := p.acknowledged.Confirm(ctx, s.db.observe(v, outcome), func() error {
		if connected {
			return nil
		}
		s.cover.hitLocked(s, readHeldBack)
		return fmt.Errorf("%w: %s: %w: %s", catalog.ErrUnavailable, v.Name, errInjected, FaultNoStandby)
	})
	if err != nil {
		return err
	}
	if !connected {
		s.cover.hitLocked(s, readRepeated)
	}
	return outcome
}

// noteWrite follows a commit, which may have changed the state table.
func (p *process) noteWrite(v verbs.Verb, acknowledged bool) {
	records, ok := v.Result.(*[]catalog.StateRecord)
	if !ok {
		return
	}
	for _, r := range *records {
		if deleted := r.Version == 0 && !strings.HasPrefix(r.Key, statetable.ConfirmKey); deleted {
			p.sim.db.lastDelete.Version++
			r = p.sim.db.lastDelete
		}
		if acknowledged {
			p.acknowledged.Wrote(r)
		}
	}
}

// observe describes a read or a refused write.
func (d *database) observe(v verbs.Verb, outcome error) (seen standby.Observation) {
	seen.Incomplete = v.Mutates
	switch result := v.Result.(type) {
	case *catalog.StateRecord:
		var found []catalog.StateRecord
		if outcome == nil {
			found = append(found, *result)
		}
		seen.Records(found, 1, d.lastDelete)
	case *map[string]catalog.StateRecord:
		if len(v.About) > 0 { // the first key, and the number of keys
			seen.Records(slices.Collect(maps.Values(*result)), v.About[1].(int), d.lastDelete)
		}
	case *catalog.StatePage:
		seen.Records(result.Records, standby.Listing, d.lastDelete)
	default:
		if v.Name == "Now" || v.Name == "NextDue" {
			return seen
		}
		seen.Result(digestOf(v.Name, v.About), digestOf(result, fmt.Sprint(outcome)))
		seen.Incomplete = seen.Incomplete || result == nil
	}
	return seen
}

func digestOf(values ...any) uint64 {
	text, err := json.Marshal(values)
	if err != nil { // a map with a struct as its key
		text = fmt.Append(nil, values...)
	}
	return digest(text)
}
