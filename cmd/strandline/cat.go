package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/segment"
)

func (a *app) catCommand() *cobra.Command {
	var r readFlags
	cmd := &cobra.Command{
		Use:   "cat STREAM",
		Short: "Print a stream's rows, one per line",
		Long: "Reads from the bucket, so no server is needed, but rows appear only after they are uploaded. To include the newest rows," +
			" use --server with --owner.\n\n" +
			"A position is SEQ, EPOCH.SEQ or a token such as e1.t3.4711, as printed by append. --from with a token exits 1 if the log" +
			" diverged from that position after a takeover.\n\n" +
			"--since and --until filter by row timestamp; timestamps need not be in order. --tail takes the last rows that match, " +
			"and --from now starts after the last row. --follow continues across restarts and takeovers. " +
			"Without --server it polls the catalog every second.",
	}
	cmd.Flags().IntVar(&r.tail, "tail", 0, "start this many rows before the end")
	return a.streamReadCommand(cmd, &r, "tail")
}

func (a *app) tailCommand() *cobra.Command {
	r := readFlags{fromEnd: true}
	cmd := &cobra.Command{
		Use:   "tail STREAM",
		Short: "Print a stream's last rows",
		Long: "The same as cat --tail. Reads from the bucket, where rows appear once they are uploaded. To include the newest rows, " +
			"use --server with --owner.",
	}
	cmd.Flags().IntVarP(&r.tail, "lines", "n", 10, "start this many rows before the end")
	lines := cmd.Flags().Lookup("lines")
	lines.Value = tailCount{lines.Value}
	return a.streamReadCommand(cmd, &r, "lines")
}

// tailCount refuses +N, which in tail(1) counts from the start.
type tailCount struct{ pflag.Value }

func (c tailCount) Set(text string) error {
	if strings.HasPrefix(text, "+") {
		return errors.New("+N is not supported; use cat --from to start at a position")
	}
	return c.Value.Set(text)
}

// checkTail validates the flag that sets tail, and treats --from now as a tail of no rows.
func (r *readFlags) checkTail(flag string, given bool) error {
	switch {
	case r.tail < 0:
		return usage("--%s %d: use a number of rows from 0", flag, r.tail)
	case r.from == client.FromNow && given:
		return usage("--from now and --%s cannot be used together", flag)
	case r.from == client.FromNow:
		r.from, r.tail, r.fromEnd = "", 0, true
	case given:
		r.fromEnd = true
	}
	return nil
}

// streamReadCommand adds what cat and tail have in common.
func (a *app) streamReadCommand(cmd *cobra.Command, r *readFlags, tailFlag string) *cobra.Command {
	var b backendFlags
	cmd.Args = cobra.ExactArgs(1)
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if err := firstOf(r.check(a, cmd.Flags()), r.checkTail(tailFlag, cmd.Flags().Changed(tailFlag))); err != nil {
			return err
		}
		if err := segment.CheckStream(args[0]); err != nil && !strings.HasPrefix(args[0], "~") {
			return err
		}
		if r.server != "" {
			return r.watched(cmd.Context(), a.catFrom(cmd.Context(), args[0], r))
		}
		t, err := a.openCold(cmd.Context(), &b)
		if err != nil {
			return err
		}
		defer func() { err = closing(err, t) }()
		return r.watched(cmd.Context(), a.cat(cmd.Context(), t, args[0], r))
	}
	b.register(cmd.Flags())
	b.cache.register(cmd.Flags())
	r.register(cmd.Flags())
	return cmd
}

// cat copies rows out.
func (a *app) cat(ctx context.Context, t *tier, stream string, r *readFlags) error {
	tops, err := t.Catalog.Topologies(ctx)
	if err != nil {
		return err
	}
	from, to, err := span(tops, r.from, r.to)
	if err != nil {
		return err
	}
	if !r.since.IsZero() && !r.fromEnd && from.pos == (segment.Pos{}) {
		if from.pos, err = beginSince(ctx, t.Catalog, stream, r.since); err != nil {
			return err
		}
	}
	if r.follow {
		return a.followCold(t, node.Newest(tops), r, func(c *client.Client, o client.ReadOptions) iter.Seq2[client.Row, error] {
			if o.From != client.FromNow && from.token == nil && from.pos != (segment.Pos{}) {
				o.From = from.pos.String()
			}
			return c.Rows(ctx, stream, o)
		})
	}
	reader, err := coldload.New(t.Catalog, t.Reads, coldload.Config{})
	if err != nil {
		return err
	}
	rows := reader.RowsWithin(ctx, stream, from.pos, r.bounds(to.pos))
	if r.fromEnd {
		rows = lastRows(ctx, reader, stream, from.pos, r.bounds(to.pos), r.tail)
	}
	return a.printRows(stream, r, coldload.Checked(rows, from.token, func(tok segment.Token) error {
		return reader.Check(ctx, stream, tok)
	}))
}

func lastRows(ctx context.Context, reader *coldload.Reader, stream string, from segment.Pos, b coldload.Bounds, n int) iter.Seq2[coldload.Row, error] {
	return func(yield func(coldload.Row, error) bool) {
		start, rows, err := reader.TailStart(ctx, stream, from, b, n)
		if err != nil {
			yield(coldload.Row{}, err)
		} else if rows > 0 {
			b.Limit = min(cmp.Or(b.Limit, rows), rows)
			reader.RowsWithin(ctx, stream, start, b)(yield)
		}
	}
}

// printRows prints the rows of a stream. What was read before an error is printed before
// the error.
func (a *app) printRows(stream string, r *readFlags, rows iter.Seq2[coldload.Row, error]) error {
	out := r.printer(a)
	for row, err := range rows {
		if errors.Is(err, catalog.ErrNotFound) {
			return firstOf(out.flush(), noSuchStream(stream))
		}
		if err != nil {
			return fmt.Errorf("cat %s: %w", stream, firstOf(err, out.flush()))
		}
		if err := out.row(stream, &row); err != nil {
			return err
		}
	}
	return out.flush()
}

// catFrom asks a server.
func (a *app) catFrom(ctx context.Context, stream string, r *readFlags) error {
	return explainNoStream(stream, a.readFrom(r, func(c *client.Client, o client.ReadOptions) iter.Seq2[client.Row, error] {
		return c.Rows(ctx, stream, o)
	}))
}

// firstOf prefers the cause over what it made impossible.
func firstOf(err, then error) error {
	if err != nil {
		return err
	}
	return then
}

// closing keeps the first error when a tier is closed on the way out.
func closing(err error, t *tier) error { return firstOf(err, t.Close()) }

// place is a position that somebody typed.
type place struct {
	pos   segment.Pos    // zero: none was given
	token *segment.Token // it was a token, to be held against the history
}

// position reads SEQ, EPOCH.SEQ or a token.
func position(flag, text string, epoch segment.Epoch) (place, error) {
	if text == "" {
		return place{}, nil
	}
	bad := usage("%s %q: use SEQ, EPOCH.SEQ or a token like e1.t3.4711", flag, text)
	if strings.HasPrefix(text, "e") {
		tok, err := segment.ParseToken(text)
		if err != nil || tok.Seq == 0 {
			return place{}, bad
		}
		return place{pos: tok.Pos(), token: &tok}, nil
	}
	head, tail, two := strings.Cut(text, ".")
	seq := head
	if two {
		e, err := strconv.ParseUint(head, 10, 32)
		if err != nil {
			return place{}, bad
		}
		epoch, seq = segment.Epoch(e), tail
	}
	n, err := strconv.ParseUint(seq, 10, 64)
	if err != nil {
		return place{}, bad
	}
	return place{pos: segment.Pos{Epoch: epoch, Seq: segment.Seq(n)}}, nil
}

// positionIn reads a position of one of the epochs; a bare seq is the newest's.
func positionIn(tops []catalog.Topology, flag, text string) (place, error) {
	if len(tops) == 0 { // there is no row to be read either
		return position(flag, text, 0)
	}
	p, err := position(flag, text, node.Newest(tops).Epoch)
	if err != nil || p.pos == (segment.Pos{}) {
		return p, err
	}
	if catalog.EpochIn(tops, p.pos.Epoch) != nil {
		return p, nil
	}
	return place{}, usage("%s %s: there is no epoch %d; see strandline topology show", flag, text, p.pos.Epoch)
}

// span reads --from and --to.
func span(tops []catalog.Topology, from, to string) (first, last place, err error) {
	if first, err = positionIn(tops, "--from", from); err != nil {
		return first, last, err
	}
	if last, err = positionIn(tops, "--to", to); err != nil {
		return first, last, err
	}
	return first, last, inOrder(first, last)
}

// inOrder refuses a --to below --from: nothing is there, however long one waits.
func inOrder(first, last place) error {
	if last.pos != (segment.Pos{}) && last.pos.Less(first.pos) {
		return usage("--to %s is before --from %s; swap them", last.pos, first.pos)
	}
	return nil
}

// checkPlace refuses a token that the stream's history went on without.
func checkPlace(ctx context.Context, t *tier, stream string, p place) error {
	if p.token == nil {
		return nil
	}
	reader, err := coldload.New(t.Catalog, t.Reads, coldload.Config{})
	if err != nil {
		return err
	}
	return reader.Check(ctx, stream, *p.token)
}

// noSuchStream is what the catalog's "not found" means to whoever named a stream.
func noSuchStream(name string) error {
	return fmt.Errorf("%q: no such stream; new rows appear once their segment is uploaded, or immediately with append --ack shared; see strandline streams", name)
}

// explainNoStream rewords a server's error about an unknown stream, and keeps its problem code.
func explainNoStream(name string, err error) error {
	if p := (*client.Problem)(nil); errors.Is(err, client.ErrNoStream) && errors.As(err, &p) {
		return fmt.Errorf("%w (%s)", noSuchStream(name), p.Code)
	}
	return err
}
