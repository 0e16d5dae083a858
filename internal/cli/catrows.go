package cli

import (
	"context"
	"errors"
	"iter"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/rowformat"
	"github.com/strandline/strandline/segment"
)

// readFlags are those of cat and scan.
type readFlags struct {
	clientFlags
	filterFlags
	backend backendFlags

	from, to, sinceText   string
	after                 string
	offset                offsetFlag
	ndjson                bool
	follow, owner         bool
	published             bool
	untilText, formatText string
	limit, tail           int

	fromEnd  bool // start tail rows before the end
	format   rowformat.Format
	until    time.Time
	since    time.Time // by sinceText; zero: all
	streams  bool      // the rows are of many streams, and say of which
	byPrefix bool      // and they have no common order
}

const publishedHelp = "omit local rows that are not uploaded yet, instead of asking their writer"

// omitsLocalRows reports whether a read without --server is the weaker one, which needs no writer.
func (r *readFlags) omitsLocalRows() bool { return r.published || r.backend.source.indexed() }

func (r *readFlags) register(f *pflag.FlagSet) {
	r.backend.register(f)
	r.backend.cache.register(f)
	r.backend.source.register(f)
	r.clientFlags.register(f, "", "read from these comma-separated writer or reader URLs instead of the bucket")
	f.Var((*positionFlag)(&r.from), "from", "first position to read (inclusive)")
	f.Var((*positionFlag)(&r.after), "after", "resume after the row with this token, as printed by --ndjson")
	f.Var((*positionFlag)(&r.to), "to", "last position to read (inclusive)")
	f.StringVar(&r.sinceText, "since", "", "only rows at or after this time: a duration such as 10m or 7d, a date, or a time such as 2026-01-02T15:04:05Z")
	f.StringVar(&r.untilText, "until", "", "only rows before this time, written as for --since")
	f.BoolVar(&r.owner, "owner", false, "follow at the shard's owner, which has local rows before they are uploaded")
	f.BoolVar(&r.published, "published", false, publishedHelp)
	r.registerFilter(f)
	r.registerOutput(f)
}

// registerOutput adds the flags that consume shares.
func (r *readFlags) registerOutput(f *pflag.FlagSet) {
	f.IntVar(&r.limit, "limit", 0, "stop after this many rows")
	f.StringVar(&r.formatText, "format", string(rowformat.Lines), "lines, raw (no separators), json (compacted payloads), envelope (same as --ndjson), logs (readable OTLP log records) or otlp-json")
	f.BoolVarP(&r.follow, "follow", "f", false, "keep waiting for new rows")
	f.BoolVar(&r.ndjson, "ndjson", false, "print one JSON object per row: stream, epoch, seq, ts, txn, payload, token")
}

func (r *readFlags) check(a *rowCommands, cmd *cobra.Command) (err error) {
	f := cmd.Flags()
	r.ignoreInheritedAfter(a, cmd)
	switch {
	case r.follow && r.to != "":
		return usage("--follow and --to cannot be used together")
	case r.follow && r.untilText != "":
		return usage("--follow and --until cannot be used together")
	case r.published && (r.follow || r.owner):
		return usage("--published cannot be used with --follow or --owner")
	case f.Changed("limit") && r.limit < 1:
		return usage("--limit %d: use a number of rows from 1", r.limit)
	}
	if err := r.checkStart(f.Changed("tail")); err != nil {
		return err
	}
	if r.since, err = a.moment("--since", r.sinceText); err != nil {
		return err
	}
	if r.until, err = a.moment("--until", r.untilText); err != nil {
		return err
	}
	if !r.until.IsZero() && r.until.Before(r.since) {
		return usage("--until %q is before --since %q; swap them", r.untilText, r.sinceText)
	}
	if r.format, err = rowformat.ParseOutput(r.formatText); err != nil {
		return usage("--format %q: %w", r.formatText, err)
	}
	if f.Changed("format") && r.ndjson && r.format != rowformat.Envelope {
		return usage("--ndjson means --format envelope; use only one of them")
	}
	if a.json && r.format == rowformat.Logs && a.typed(cmd, "json") {
		return usage("--format logs prints text and cannot be used with --json; for JSON, use --format otlp-json")
	}
	if !f.Changed("format") && (r.ndjson || a.json) {
		r.format = rowformat.Envelope
	}
	return r.checkFilter(f, func(flag string) bool { return a.typed(cmd, flag) })
}

func (r *readFlags) printer(a *rowCommands) *rowPrinter {
	p := newPayloadPrinter(a.app, r.format == rowformat.Envelope)
	p.format, p.streams = r.format, r.streams && r.format == rowformat.Lines
	p.logs = rowformat.LogLines{Streams: r.streams, Color: p.escape && wantsColor()}
	return p
}

// planRefs are looked at in one query.
const planRefs = 4096

// beginSince is where the first ref begins that may hold a row of a time or later; zero: it is
// not known, or there is none. What is behind the last ref is read, too, if it comes meanwhile.
func beginSince(ctx context.Context, cat catalog.Catalog, stream string, at time.Time) (segment.Pos, error) {
	var from segment.Pos
	minTime := coldload.Bounds{Since: at}.MinTime()
	for {
		p, err := cat.Plan(ctx, catalog.PlanRequest{Stream: stream, From: from, Limit: planRefs})
		if errors.Is(err, catalog.ErrNotFound) {
			return segment.Pos{}, nil // the read reports it, unless the owner has the stream
		}
		if err != nil || len(p.Refs) == 0 {
			return from, err
		}
		for i := range p.Refs {
			if p.Refs[i].MaxTime >= minTime {
				return segment.Later(p.Refs[i].FirstPos(), p.LiveIn(p.Refs[i].Epoch)), nil
			}
		}
		// The last ref's own row: it stands, while what is behind it may not yet.
		from = p.Refs[len(p.Refs)-1].LastPos()
		if !p.More {
			return from, nil
		}
		from = from.Next()
	}
}

// rowSource is what a client is asked for.
type rowSource func(*client.Client, client.ReadOptions) iter.Seq2[client.Row, error]

// watched ends a follow that a person ends: a signal is its usual end.
func (r *readFlags) watched(ctx context.Context, err error) error {
	if r.follow && ctx.Err() != nil && (errors.Is(err, context.Canceled) || errors.Is(err, context.Cause(ctx))) {
		return nil
	}
	return err
}

// readFrom copies rows of a server out.
func (a *rowCommands) readFrom(r *readFlags, rows rowSource) error {
	patience := commandPatience
	if r.follow {
		patience = followPatience
	}
	c, err := a.newClientWith(r.server, &r.caller, patience)
	if err != nil {
		return err
	}
	return a.copyRows(c, r, rows)
}

// printRead prints the rows of a read of the route's session.
func (a *rowCommands) printRead(ctx context.Context, via *route, r *readFlags, doing string, rows iter.Seq2[broker.Row, error]) error {
	err := a.printRows(doing, r, r.exposed(ctx, via.tier, rows))
	if via.Session.StoppedAtTransaction() {
		a.warnIncomplete(errStoppedAtTransaction)
	}
	return via.ExplainIncomplete(err)
}

// asClientError gives the failures of a read that involve an owner the kinds and exit codes that they have with --server.
func asClientError(err error) error {
	if _, refused := errors.AsType[*broker.OwnerError](err); refused {
		return httpapi.ClientError(err)
	}
	if errors.Is(err, broker.ErrUnpublished) {
		return &exitError{code: exitUnavailable, err: err}
	}
	return err
}

// copyThrough is readFrom with this process as the server. It is for reads that need the client or the routes, such as a follow.
func (a *rowCommands) copyThrough(ctx context.Context, via *route, r *readFlags, rows rowSource) error {
	return via.Read(ctx, func(c *client.Client) error { return a.copyRows(c, r, rows) })
}

// exposed adds the offsets, keys and headers of partitions to rows from the bucket, if they are printed.
func (r *readFlags) exposed(ctx context.Context, t *tier, rows iter.Seq2[broker.Row, error]) iter.Seq2[broker.Row, error] {
	if r.format != rowformat.Envelope {
		return rows
	}
	var prefix topic.PrefixCache
	return func(yield func(broker.Row, error) bool) {
		for row, err := range rows {
			if prefix.Expose(ctx, t.Catalog, row.Stream, &row.Row); !yield(row, err) {
				return
			}
		}
	}
}

func (a *rowCommands) copyRows(c *client.Client, r *readFlags, rows rowSource) error {
	o := client.ReadOptions{Follow: r.follow, Owner: r.owner && r.server != "", Published: r.published, Since: r.since, Until: r.until, Limit: r.limit, Tail: r.tail}
	o.Contains, o.Severity = r.conditions.Contains, r.conditions.Severity
	if len(r.conditions.Where) > 0 {
		o.Where = &client.FieldFilter{Values: r.conditions.Where, All: r.conditions.All, Any: r.conditions.Any}
	}
	o.From, o.After, o.Offset, o.To = r.start(), r.after, r.offset.value, r.to
	if err := firstOf(checkPosition("--from", o.From), checkPosition("--to", o.To)); err != nil {
		return err
	}
	if r.fromEnd && r.tail == 0 {
		o.From, o.After = client.FromNow, ""
	}
	out := r.printer(a)
	for row, err := range rows(c, o) {
		if err != nil {
			return firstOf(asked(err), out.flush())
		}
		if err := out.row(row.Stream, &coldload.Row{Epoch: row.Epoch, Term: row.Term, Row: row.Row}); err != nil {
			return err
		}
		if r.follow { // somebody watches
			if err := out.flush(); err != nil {
				return err
			}
		}
	}
	return out.flush()
}
