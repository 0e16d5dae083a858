package cli

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// whereRowsComeFrom is part of the help of the commands that read.
const whereRowsComeFrom = "Reads the bucket, and asks the running writer if it may have local rows that are not uploaded yet. " +
	"If it cannot, the command exits 5. With no deployment in the current directory, it uses the same server as append."

func (a *rowCommands) catCommand() *cobra.Command {
	var r readFlags
	cmd := &cobra.Command{
		Use:   "cat [STREAM]",
		Short: "Print a stream's rows, one per line",
		Long: whereRowsComeFrom + "\n\n" + withoutCatalogHelp + "\n\n" +
			"A position is SEQ, EPOCH.SEQ or a token such as e1.t3.4711, as printed by append. --from with a token exits 1 if the log" +
			" diverged from that position after a takeover. SEQ is in the newest epoch: if it could mean live rows of an earlier one, " +
			"cat exits 2 and names the positions to choose from.\n\n" +
			"--ndjson prints each row's token, and --after resumes after it, also across a reshard. --offset starts a partition at a Kafka offset, " +
			"or at the next record if compaction removed that one. Both exit 1 if the next rows were deleted.\n\n" +
			"--since and --until filter by row timestamp; timestamps need not be in order. --contains, --where and --severity filter by content, " +
			"on the server if there is one. --severity omits rows without a severity, --where omits those that only may match, and both warn about them. --limit and --tail count the rows that match, " +
			"and --from now starts after the last row. --follow continues across restarts and takeovers. " +
			"Without the owner it polls the catalog every second, or every 100 ms for mirrored rows.\n\n" +
			"--prefix reads many streams, each in order, and starts each line with the stream and a tab. " +
			"It takes no positions, and its --follow omits rows that are deleted before it reaches them.",
	}
	cmd.Flags().IntVar(&r.tail, "tail", 0, "start this many rows before the end")
	cmd.Flags().Var(&r.offset, "offset", "start a topic's partition at this Kafka offset")
	return a.addCatPrefix(a.streamReadCommand(cmd, &r, "tail"), &r, "tail")
}

func (a *rowCommands) tailCommand() *cobra.Command {
	r := readFlags{fromEnd: true}
	cmd := &cobra.Command{
		Use:   "tail [STREAM]",
		Short: "Print the last rows of a stream or prefix",
		Long: "The same as cat --tail. With --prefix, it takes the rows that were appended last to each shard, also before a reshard. " +
			"Timestamps only decide between shards, so use cat --since to select by time. " + whereRowsComeFrom,
	}
	cmd.Flags().IntVarP(&r.tail, "lines", "n", 10, "start this many rows before the end")
	lines := cmd.Flags().Lookup("lines")
	lines.Value = tailCount{lines.Value}
	return a.addCatPrefix(a.streamReadCommand(cmd, &r, "lines"), &r, "lines")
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
func (a *rowCommands) streamReadCommand(cmd *cobra.Command, r *readFlags, tailFlag string) *cobra.Command {
	cmd.Args = cobra.ExactArgs(1)
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if err := firstOf(r.check(a, cmd), r.checkTail(tailFlag, cmd.Flags().Changed(tailFlag))); err != nil {
			return err
		}
		if err := segment.CheckStream(args[0]); err != nil && !strings.HasPrefix(args[0], "~") {
			return err
		}
		if r.server != "" {
			return r.watched(cmd.Context(), namingOnce(args[0], a.catFrom(cmd.Context(), args[0], r)))
		}
		if !r.follow {
			r.backend.stream = args[0]
		}
		r.backend.source.only.Streams = args
		t, err := a.openCold(cmd.Context(), &r.backend)
		if err != nil {
			return err
		}
		defer func() { err = closing(err, t) }()
		return r.watched(cmd.Context(), namingOnce(args[0], a.cat(cmd.Context(), t, args[0], r)))
	}
	r.register(cmd.Flags())
	return cmd
}

// namingOnce drops the operation from an error about deleted rows, which names the stream itself.
func namingOnce(stream string, err error) error {
	if !chainread.IsAny(err, coldload.ErrDeleted, coldload.ErrTrimmed, client.ErrDeleted, client.ErrTrimmed) {
		return err
	}
	if cause := errors.Unwrap(err); cause != nil && strings.HasPrefix(cause.Error(), fmt.Sprintf("stream %q", stream)) {
		return cause
	}
	return err
}

// cat reads without --server.
func (a *rowCommands) cat(ctx context.Context, t *tier, stream string, r *readFlags) error {
	via, err := a.routeAsking(ctx, t, &r.caller, 0, r.backend.ownerUse(r.owner))
	if err != nil {
		return err
	}
	want, err := r.rangeIn(via.tops, via.Session.Epoch())
	if err != nil {
		return err
	}
	if err := via.Session.CheckStreamEpoch(ctx, stream, want); err != nil {
		return err
	}
	if err := r.seekOffset(ctx, via.Session, stream, &want); err != nil {
		return err
	}
	if !r.since.IsZero() && r.offset.value == nil && !r.fromEnd && want.From == (segment.Pos{}) {
		if want.From, err = beginSince(ctx, t.Catalog, stream, r.since); err != nil {
			return err
		}
	}
	err = a.printStream(ctx, via, r, stream, want)
	if a.readEmptyPartition(r, err) {
		return nil
	}
	if errors.Is(err, catalog.ErrNotFound) || errors.Is(err, client.ErrNoStream) {
		return a.noSuchStream(stream)
	}
	return err
}

func (a *rowCommands) printStream(ctx context.Context, via *route, r *readFlags, stream string, want broker.Range) error {
	served := func(c *client.Client, o client.ReadOptions) iter.Seq2[client.Row, error] {
		return c.Rows(ctx, stream, o)
	}
	if err := r.checkStartAtOwner(ctx, via, &want, served); err != nil {
		return err
	}
	if onlyOwnerKnowsOffset := r.offset.value != nil; !r.follow && !onlyOwnerKnowsOffset {
		_, rows := via.Session.Read(ctx, stream, want)
		return a.printRead(ctx, via, r, "cat "+printable.Name(stream), rows)
	}
	if r.from == "" && r.after == "" && want.From != (segment.Pos{}) { // for --offset or --since
		r.from = want.From.String()
	}
	return a.copyThrough(ctx, via, r, served)
}

// longOutputBytes is the output after which a larger pipe is worth its share of the user's pipe memory.
const longOutputBytes = 4 << 20

// printRows prints what was read before an error, and then returns the error.
func (a *rowCommands) printRows(doing string, r *readFlags, rows iter.Seq2[broker.Row, error]) error {
	defer func() {
		if r.filter.NoSeverity() {
			a.warnNoSeverity()
		}
		if r.filter.Uncertain() {
			a.warnUncertain()
		}
	}()
	out := r.printer(a)
	verbatim := out.verbatim()
	var last coldload.Row
	var lastStream string
	var printed int64
	pipe := fileOf(a.out)
	for row, err := range rows {
		if err != nil {
			return fmt.Errorf("%s: %w", doing, firstOf(r.explainOutdated(asClientError(err), lastStream, &last), out.flush()))
		}
		if verbatim {
			err = out.line(row.Stream, row.Payload)
		} else {
			err = out.row(row.Stream, &coldload.Row{Epoch: row.Epoch, Term: row.Term, Row: row.Row})
		}
		if err != nil {
			return err
		}
		last.Epoch, last.Term, last.Seq = row.Epoch, row.Term, row.Seq
		lastStream = row.Stream
		printed += int64(len(row.Payload))
		if pipe != nil && printed > longOutputBytes {
			growPipe(pipe)
			pipe = nil
		}
	}
	return out.flush()
}

// catFrom asks a server.
func (a *rowCommands) catFrom(ctx context.Context, stream string, r *readFlags) error {
	err := a.readFrom(r, func(c *client.Client, o client.ReadOptions) iter.Seq2[client.Row, error] {
		return c.Rows(ctx, stream, o)
	})
	if a.readEmptyPartition(r, err) {
		return nil
	}
	return a.explainNoStream(stream, err)
}

// firstOf prefers the cause over what it made impossible.
func firstOf(err, then error) error {
	if err != nil {
		return err
	}
	return then
}

// closing keeps the first error when a tier is closed on the way out.
func closing(err error, t *tier) error {
	readerLeft := t.index != nil && errors.Is(err, syscall.EPIPE) && !errors.Is(err, objstore.ErrUnavailable)
	if readerLeft {
		err = &exitError{code: exitBrokenPipe}
	}
	return firstOf(err, t.Close())
}

// noSuchStream is what the catalog's "not found" means to whoever named a stream.
func (a *app) noSuchStream(name string) error {
	if a.asOf != "" {
		return fmt.Errorf("%q: no such stream as of %s; see strandline streams", name, a.asOf)
	}
	if a.hint != nil && a.hint.shown.Load() {
		return fmt.Errorf("%q: no such stream", name)
	}
	return fmt.Errorf("%q: no such stream; see strandline streams", name)
}

// explainNoStream rewords a server's error about an unknown stream, and keeps its problem code.
func (a *app) explainNoStream(name string, err error) error {
	if p := (*client.Problem)(nil); errors.Is(err, client.ErrNoStream) && errors.As(err, &p) && !stillApplies(err) {
		return fmt.Errorf("%w (%s)", a.noSuchStream(name), p.Code)
	}
	return err
}
