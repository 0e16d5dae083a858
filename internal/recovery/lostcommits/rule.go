package lostcommits

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
)

// Rule is what was known about the database at one moment. Do not keep it, because evidence can
// arrive later in the same session.
type Rule struct {
	// Server is the current one.
	Server Server

	declaredOn Server // zero unless failovers are declared lossless
	evidence   Evidence
}

// Read returns the rule for the current session. It fails with catalog.ErrSessionEnded if that ends meanwhile.
func Read(ctx context.Context, cat catalog.Catalog) (r Rule, err error) {
	if r.Server.Session, err = cat.Session(ctx); err != nil {
		return Rule{}, err
	}
	ctx = catalog.Within(ctx, r.Server.Session)
	if r.Server.Timeline, err = cat.Server().Timeline(ctx); err != nil {
		return Rule{}, fmt.Errorf("identify the database server: %w", err)
	}
	if _, err := load(ctx, cat, statetable.RebuildLossless, &r.declaredOn); err != nil {
		return Rule{}, err
	}
	if _, err := load(ctx, cat, statetable.SessionLoss, &r.evidence); err != nil {
		return Rule{}, err
	}
	r.Server.DeclaredIn, r.Server.LossFoundIn = r.declaredOn.Session, r.evidence.FoundIn
	return r, nil
}

// Current returns the server that responds now. The result is valid for its whole session.
func Current(ctx context.Context, cat catalog.Catalog) (Server, error) {
	r, err := Read(ctx, cat)
	return r.Server, err
}

// Possible reports whether the database may lack commits that an earlier server, or any since, acknowledged.
func (r Rule) Possible(earlier Server) bool {
	if earlier.Session == r.Server.Session {
		return false
	}
	if r.LossFoundSince(earlier) {
		return true
	}
	switch changeBetween(earlier, r.Server) {
	case restarted:
		return false
	case restored:
		return true
	default:
		return !r.declaredSince(earlier)
	}
}

// Disproved reports whether it is certain that no commit was lost since an earlier server. Unlike
// Possible, it relies on no declaration, and does not trust a restart, which may be a restored snapshot.
func (r Rule) Disproved(earlier Server) bool {
	sameRun := earlier.Session != "" && earlier.Session == r.Server.Session
	return sameRun && r.evidence.FoundIn == earlier.LossFoundIn
}

// LossFoundSince reports whether a process has found a loss after an earlier server's session.
// It ignores a dismissal, which ends the alert but brings back no commit.
func (r Rule) LossFoundSince(earlier Server) bool {
	found := r.evidence.FoundIn
	return found != "" && found != earlier.Session && found != earlier.LossFoundIn
}

// declaredSince reports whether the declaration covers every failover since an earlier server.
// It says nothing about a failover that preceded it.
func (r Rule) declaredSince(earlier Server) bool {
	declared := r.declaredOn.Session
	if declared == "" || r.evidence.open() {
		return false
	}
	if declared == earlier.Session || declared == earlier.DeclaredIn {
		return true
	}
	return changeBetween(earlier, r.declaredOn) == restarted
}

// load decodes a record and returns its version, or 0 if there is none.
func load[T Server | Evidence](ctx context.Context, cat catalog.Catalog, key string, into *T) (version int64, _ error) {
	record, err := cat.GetState(ctx, key)
	if errors.Is(err, catalog.ErrNotFound) {
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("read the state record %q: %w", key, err)
	}
	if err := json.Unmarshal(record.Value, into); err != nil {
		return 0, fmt.Errorf("%w: state record %q: %w; run strandline rebuild", catalog.ErrCorrupt, key, err)
	}
	return record.Version, nil
}

func put[T Server | Evidence](key string, value T, expect int64) catalog.StateChange {
	encoded, _ := json.Marshal(value) // no field can fail to encode
	return catalog.StateChange{Key: key, Value: encoded, Expect: expect}
}
