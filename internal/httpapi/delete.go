package httpapi

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/strandline/strandline/internal/base/timetext"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

// Trimmed is the answer to a trim and to a delete.
type Trimmed struct {
	Stream   string   `json:"stream"`
	LiveFrom Position `json:"live_from"`
	Deleted  bool     `json:"deleted,omitempty"`
	Purging  bool     `json:"purging,omitempty"`
	Receipt  string   `json:"receipt,omitempty"`
	// Unchanged means that a trim found no row to delete.
	Unchanged bool `json:"unchanged,omitempty"`
	// SkippedShards is the stream's shard if force=true took it over.
	SkippedShards []segment.Shard `json:"skipped_shards,omitempty"`
}

func trimmedOf(d *broker.Deleted) Trimmed {
	return Trimmed{Stream: d.Name, LiveFrom: Position(d.LiveFrom), Unchanged: d.Unchanged, SkippedShards: d.Taken, Purging: d.Receipt != "", Receipt: d.Receipt}
}

func deleteOptionsOf(r *http.Request) (o broker.DeleteOptions, err error) {
	q := r.URL.Query()
	if o.IfLast, err = conditionOf(r, q); err != nil {
		return o, err
	}
	o.Reference = q.Get("reference")
	return o, boolParams(q, map[string]*bool{"purge": &o.Purge, "force": &o.Force})
}

func boolParams(q url.Values, into map[string]*bool) (err error) {
	for name, on := range into {
		if *on, err = boolParam(q, name); err != nil {
			return err
		}
	}
	return nil
}

func (s *server) trim(w http.ResponseWriter, r *http.Request) (Trimmed, error) {
	stream, session := r.PathValue("stream"), s.session(w, r)
	o, optionsErr := deleteOptionsOf(r)
	below, before, err := belowOf(r)
	if err = cmp.Or(optionsErr, err); err != nil {
		return Trimmed{}, err
	}
	if before == "" {
		pos, err := broker.ParsePosition("below", below, session.Epoch())
		if err != nil {
			return Trimmed{}, err
		}
		done, err := session.Trim(r.Context(), stream, pos, o)
		return trimmedOf(&done), err
	}
	t, assumedUTC, err := timetext.ParseMoment(before, time.Now())
	noteAssumedUTC(w, assumedUTC)
	if err = cmp.Or(timetext.CheckCutoff(before), err); err != nil {
		return Trimmed{}, fmt.Errorf("%w: before=%.64q: %w", broker.ErrInvalid, before, err)
	}
	done, err := session.TrimBefore(r.Context(), stream, t, o)
	return trimmedOf(&done), err
}

func (s *server) remove(w http.ResponseWriter, r *http.Request) (Trimmed, error) {
	o, err := deleteOptionsOf(r)
	if err != nil {
		return Trimmed{}, err
	}
	done, err := s.session(w, r).Delete(r.Context(), r.PathValue("stream"), o)
	out := trimmedOf(&done)
	out.Deleted, out.Purging = true, o.Purge
	return out, err
}

// prefixDeleted is the response to a bulk delete.
type prefixDeleted struct {
	Prefix string `json:"prefix"`
	streamops.Deletion
	DryRun  bool   `json:"dry_run,omitempty"`
	Purging bool   `json:"purging,omitempty"`
	Receipt string `json:"receipt,omitempty"`
	// LimitedTo has the covered prefixes, if the token covers only a part of Prefix. A purge's receipt then ends as partial.
	LimitedTo []string `json:"limited_to,omitempty"`
	// SkippedShards had no reachable writer. A dry run omits their unpublished rows, and force=true has taken them over.
	SkippedShards []segment.Shard `json:"skipped_shards,omitempty"`
	// Epoch and Shards tell a forwarding writer what owned=true covered.
	Epoch  segment.Epoch   `json:"epoch,omitempty"`
	Shards []segment.Shard `json:"shards,omitempty"`
}

func (s *server) removePrefix(w http.ResponseWriter, r *http.Request) (prefixDeleted, error) {
	q := broker.PrefixDelete{Prefix: r.URL.Query().Get("prefix"), Reference: r.URL.Query().Get("reference")}
	if err := boolParams(r.URL.Query(), map[string]*bool{"dry_run": &q.DryRun, "purge": &q.Purge, "force": &q.Force, "owned": &q.OwnedOnly}); err != nil {
		return prefixDeleted{}, err
	}
	done, err := s.session(w, r).DeletePrefix(r.Context(), q)
	out := prefixDeleted{
		Prefix: q.Prefix, Deletion: done.Deletion, DryRun: q.DryRun, Purging: q.Purge && !q.DryRun,
		Receipt: done.Receipt, LimitedTo: done.LimitedTo, SkippedShards: done.Skipped,
	}
	for _, c := range done.Owned {
		if q.OwnedOnly {
			out.Epoch, out.Shards = c.Epoch, append(out.Shards, c.Shard)
		}
	}
	return out, err
}

// DeletePrefix implements broker.Remote.
func (p *Remote) DeletePrefix(ctx context.Context, owner string, c broker.Caller, q broker.PrefixDelete) (broker.PrefixDeleted, error) {
	query := url.Values{"prefix": {q.Prefix}, "purge": {strconv.FormatBool(q.Purge)}, "owned": {strconv.FormatBool(q.OwnedOnly)}}
	query.Set("dry_run", strconv.FormatBool(q.DryRun))
	got, err := callPeer[prefixDeleted](ctx, p, owner, callFor(c, http.MethodDelete, "/v1/streams?"+query.Encode()))
	out := broker.PrefixDeleted{Deletion: got.Deletion}
	for _, shard := range got.Shards {
		out.Owned = append(out.Owned, segment.Chain{Epoch: got.Epoch, Shard: shard})
	}
	return out, err
}
