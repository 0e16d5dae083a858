package stranded

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/segment"
)

// The kinds of the events about rows that a forced delete kept, because they may be newer.
const (
	KeptEvent = "delete-kept"       // for each stream
	KeptAlarm = "delete-incomplete" // for the chain
)

// Target is what a delete asked for, as the key of its record. It does not reveal the name.
type Target string

// Name is the target of one stream.
func Name(stream string) Target { return Target(statetable.Deleted + Hash(stream)) }

// Prefix is the target of all streams with a prefix.
func Prefix(prefix string) Target { return Target(prefixKey(prefix)) }

// IsPrefix reports whether Prefix made the target.
func (t Target) IsPrefix() bool { return strings.HasPrefix(string(t), prefixKeys) }

// ForcedState is the progress of a forced delete. It changes once, by compare-and-set.
type ForcedState string

const (
	// Requested asks the chain's owner to publish its rows. It deletes nothing.
	Requested ForcedState = "requested"
	// Uploaded is the owner's response, after which an ordinary delete covers them.
	Uploaded ForcedState = "uploaded"
	// Committed means that the delete stopped waiting, and the next owner to see it completes it.
	Committed ForcedState = "committed"
)

// DeleteBound selects a chain's rows that are before a seq and of no later term.
type DeleteBound struct {
	Term   segment.Term `json:"term"`
	Before segment.Seq  `json:"before"`
}

// Forced is a delete that release 0.4.0 to 0.6.0 left to the owner of one chain, which it could not reach.
type Forced struct {
	State  ForcedState   `json:"state"`
	Target Target        `json:"target"`
	Purge  bool          `json:"purge,omitempty"`
	Epoch  segment.Epoch `json:"epoch"`
	Shard  segment.Shard `json:"shard"`
	Shards uint32        `json:"shards"`
	// Term and From are the chain's term and first unpublished seq at the request.
	Term segment.Term `json:"term"`
	From segment.Seq  `json:"from"`
	// LeaseEnd is set if the lease had ended at the commit.
	LeaseEnd time.Time `json:"lease_end,omitzero"`
	// Cut is the rows whose appends began before the delete returned. An owner sets it once.
	Cut *DeleteBound `json:"cut,omitempty"`
	// Trimmed is the name or prefix itself, once an upload may have been trimmed as it was registered.
	Trimmed []byte `json:"trimmed,omitempty"`

	Key     string `json:"-"`
	version int64
}

// Chain returns the delete's chain.
func (f *Forced) Chain() segment.Chain { return segment.Chain{Epoch: f.Epoch, Shard: f.Shard} }

// Matches reports whether the delete asked for a stream, and that belongs to its chain.
func (f *Forced) Matches(stream string) bool {
	if segment.ShardOf(stream, f.Shards) != f.Shard {
		return false
	}
	if f.Target == Name(stream) {
		return true
	}
	return f.Target.IsPrefix() && matchesKey(stream, string(f.Target))
}

// Store fails with catalog.ErrConflict if the record has changed since it was read.
func (f *Forced) Store(ctx context.Context, state catalog.StateStore) error {
	value, _ := json.Marshal(f) // no field can fail to encode
	stored, err := state.UpdateState(ctx, catalog.StateChange{Key: f.Key, Value: value, Expect: f.version})
	if err != nil {
		return err
	}
	f.version = stored[0].Version
	return nil
}

// Remove deletes the record, on the same condition as Store.
func (f *Forced) Remove(ctx context.Context, state catalog.StateStore) error {
	_, err := state.UpdateState(ctx, catalog.StateChange{Key: f.Key, Expect: f.version, Delete: true})
	return err
}

// ListForced returns the records of all forced deletes.
func ListForced(ctx context.Context, state catalog.StateStore) (all []Forced, _ error) {
	for after, more := "", true; more; {
		page, err := state.ListState(ctx, statetable.RebuildForced, after, 0)
		if err != nil {
			return nil, fmt.Errorf("list the forced deletes: %w", err)
		}
		for _, r := range page.Records {
			f, err := decodeForced(&r)
			if err != nil {
				return nil, err
			}
			all, after = append(all, f), r.Key
		}
		more = page.More
	}
	return all, nil
}

func decodeForced(r *catalog.StateRecord) (Forced, error) {
	f := Forced{Key: r.Key, version: r.Version}
	switch err := json.Unmarshal(r.Value, &f); {
	case err != nil:
		return f, unreadable(r.Key, err)
	case uint32(f.Shard) >= f.Shards || f.Shards > catalog.MaxShards:
		return f, unreadable(r.Key, errors.New("its shard is out of range"))
	case f.State != Requested && f.State != Uploaded && f.State != Committed:
		return f, unreadable(r.Key, fmt.Errorf("unknown state %q", f.State))
	}
	if _, err := f.LeaseEnd.MarshalJSON(); err != nil { // parsing is less strict
		return f, unreadable(r.Key, err)
	}
	return f, nil
}

// deletion covers the whole term. Its owner has not completed the delete, so each of its rows is
// either older or was accepted out of contact.
func (f *Forced) deletion() Deletion { return Deletion{Epoch: f.Epoch, Term: f.Term + 1} }

func forcedDeletion(ctx context.Context, state catalog.StateStore, stream string) (d Deletion, _ error) {
	all, err := ListForced(ctx, state)
	for i := range all {
		if f := &all[i]; f.State == Committed && f.Matches(stream) {
			d = d.Merge(f.deletion())
		}
	}
	return d, err
}

// RecordForSalvage adds a committed delete to its target's record, once its term is over.
func (f *Forced) RecordForSalvage(ctx context.Context, state catalog.StateStore) error {
	if f.Target.IsPrefix() {
		b := slices.Repeat(byShard{{Epoch: f.Epoch}}, int(f.Shards))
		b[f.Shard] = f.deletion()
		return b.addTo(ctx, state, string(f.Target))
	}
	return updateRecord(ctx, state, f.Target, func(r *Record, exists bool) {
		r.Deletion = r.Merge(f.deletion())
		detached := !exists || r.Shards != 0 // see Record.Shards
		if detached && r.Epoch == f.Epoch {
			r.Shard, r.Shards = f.Shard, f.Shards
		}
	})
}

// SeqAfterTerm returns the seq after the published rows of all terms up to one.
func SeqAfterTerm(terms []catalog.TermRow, term segment.Term) (next segment.Seq) {
	for _, t := range terms {
		if t.Term <= term && t.First != 0 {
			next = max(next, t.LastSeq+1)
		}
	}
	return next
}
