package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/spf13/cobra"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/bulk"
	"github.com/strandline/strandline/internal/rowformat"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// appendFlags are the flags of append.
type appendFlags struct {
	clientFlags

	files fileList

	format, timeField, txn string

	defaultStream string
	strict        bool

	keyField, ack string
	ifLast        string
	retryFor      time.Duration
	formatGiven   bool
	waitForWriter bool // --retry-for was given
	producer      localtier.Producer
	once          bool // the input is one append, under producer's number
}

func (a *rowCommands) appendCommand() *cobra.Command {
	var o appendFlags
	cmd := &cobra.Command{
		Use:   "append [STREAM]",
		Short: "Append standard input or a file to a stream, by default one row per line",
		Long: "Prints the positions of the acknowledged rows. --server can be any writer; requests go to the stream's " +
			"owner. Rows are sent in numbered batches of up to 1 MiB, so automatic retries do not create duplicates. With a large input, later batches do not wait for the acknowledgement of earlier ones. Ctrl-C waits " +
			"briefly for batches in flight. If it finds that a takeover or rebuild lost rows that were already acknowledged, it warns, " +
			"appends the remaining input and exits 3.\n\n" +
			"With --key-field or --time-field, each row must be a JSON object, and is stored whole. a.b names a nested field, " +
			"unless the object has a key of that name. With --key-field, a row without a usable stream name goes to --default-stream, " +
			"and one without a usable time gets the time of its append.\n\n" +
			"A leading byte order mark is dropped, and UTF-16 with a mark becomes UTF-8. To keep all bytes, give --format raw, or --format lines without --file. " +
			"Except with --format raw, --file decodes gzip and zstd (with a window of up to 128 MiB). " +
			"It refuses xz, bzip2, zip, tar, doubly compressed files, UTF-32 and UTF-16 without a mark. " +
			"A file can have any size, but each decoded row must be under 16 MiB.\n\n" +
			"With --producer and --sequence, the whole input is one idempotent append: running the same command again returns the " +
			"original result and reports that nothing new was stored. Increase the sequence by one for each append to the same shard, or use one producer name per stream.\n\n" +
			"With --if-last, the whole input is one append, stored only if the stream ends at that position. Otherwise the command " +
			"exits 1 and prints the current position. Empty input is an error. Running the command again counts as a retry only with " +
			"the same --producer and --sequence.",
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if (len(args) == 1) == (o.keyField != "") {
				return usage("use either STREAM or --key-field; usage: %s", cmd.UseLine())
			}
			if a.typed(cmd, "default-stream") && (o.keyField == "" || o.strict) {
				return usage("--default-stream needs --key-field, and cannot be used with --strict")
			}
			if a.typed(cmd, "file") && o.files[len(o.files)-1] == "" {
				return usage("--file is empty; give a path, or - for standard input")
			}
			o.waitForWriter = cmd.Flags().Changed("retry-for")
			o.formatGiven = cmd.Flags().Changed("format")
			o.once = cmd.Flags().Changed("producer") || cmd.Flags().Changed("sequence")
			if err := checkProducer(cmd, o.producer, o.keyField); o.once && err != nil {
				return err
			}
			if cmd.Flags().Changed("if-last") && (o.ifLast == "" || o.keyField != "") {
				return usage("--if-last needs a position or none, and applies to a single STREAM")
			}
			return a.append(cmd.Context(), &o, args)
		},
	}
	f := cmd.Flags()
	o.register(f, "http://"+defaultHTTP, writersHelp)
	f.Var(&o.files, "file", "read and decode this file; - decodes standard input; repeat it to append several files in order")
	f.StringVar(&o.format, "format", "lines", "lines, json (one row per value or array element), envelope (the output of cat --ndjson) or raw (the whole input is one row)")
	f.StringVar(&o.timeField, "time-field", "", "take each row's time from this JSON field: RFC 3339 or a common variant, or Unix seconds to nanoseconds")
	f.StringVar(&o.txn, "txn", "", "transaction ID to store with each row that has none")
	f.StringVar(&o.keyField, "key-field", "", "append each JSON line to the stream named by this field")
	f.StringVar(&o.defaultStream, "default-stream", rowformat.DefaultStream, "with --key-field, the stream for rows whose field names no valid stream")
	f.BoolVar(&o.strict, "strict", false, "with --key-field, fail at a row without a usable stream name or time")
	f.StringVar(&o.ack, "ack", "", "acknowledge once rows are on the writer's disk (local), also in the catalog (mirrored), or in the bucket (shared) (default: the writer's --ack)")
	f.StringVar(&o.ifLast, "if-last", "", "append only if the stream's last row is at this position; none means an empty stream")
	f.DurationVar(&o.retryFor, "retry-for", commandPatience, "how long to retry each batch while its writer is unreachable; if given, also waits for a writer at startup")
	f.StringVar(&o.producer.ID, "producer", "", "producer name for an idempotent append; requires --sequence")
	f.Uint64Var(&o.producer.Sequence, "sequence", 0, "sequence number of this append, per producer and shard; requires --producer")
	return cmd
}

func checkProducer(cmd *cobra.Command, p localtier.Producer, keyField string) error {
	switch {
	case !cmd.Flags().Changed("producer") || !cmd.Flags().Changed("sequence"):
		return usage("--producer and --sequence must be used together")
	case keyField != "":
		return usage("--producer applies to a single stream: use STREAM, not --key-field")
	}
	if err := segment.CheckProducer(p.ID); err != nil {
		return usage("--producer: %w", err)
	}
	return nil
}

func (a *rowCommands) append(ctx context.Context, o *appendFlags, args []string) error {
	ack := client.Ack(o.ack)
	if ack != client.AckDefault && ack != client.AckLocal && ack != client.AckMirrored && ack != client.AckShared {
		return usage("--ack %q: use local, mirrored or shared", o.ack)
	}
	defer a.limitMemory(bulkHeap)()
	lost := &lostRows{warnings: a.err, streams: map[string]segment.Token{}}
	options := bulk.Options{Ack: ack, IfLast: o.ifLast}
	var err error
	if options.Decoder, err = o.decoder(args); err != nil {
		return err
	}
	paths, err := a.inputPaths(o.files)
	if err != nil {
		return err
	}
	if options.Client, err = a.appendClient(ctx, o, lost); err != nil {
		return err
	}
	if o.once {
		options.Producer = o.producer
	}
	if o.ifLast != "" && !o.once {
		options.Producer = localtier.Producer{ID: uuid.NewString(), Sequence: 1}
	}
	ap := bulk.NewAppender(options)
	err = a.appendFiles(ctx, ap, o, paths)
	switch {
	case o.ifLast != "" && err == nil && len(ap.Results) == 0:
		return usage("--if-last needs at least one row, but the input has none; the position was not checked")
	case o.ifLast != "" && errors.Is(err, client.ErrUnknown):
		return fmt.Errorf("%w; to get the result, run the same command with --producer %q --sequence %d", err, ap.Producer.ID, ap.Producer.Sequence)
	}
	if err != nil && len(ap.Results) == 0 && ctx.Err() == nil {
		if bad := (*bulk.InputError)(nil); errors.As(err, &bad) && !errors.Is(err, client.ErrUnknown) {
			return withAcknowledged(err, 0)
		}
		return asked(err)
	}
	// What was acknowledged is said even if a later batch was not.
	loss := lost.mark(ap.Results)
	said := a.printAppended(ap, o.keyField != "")
	if err != nil {
		err = withAcknowledged(err, ap.Rows())
	}
	return firstOf(errors.Join(loss, err), said)
}

func withAcknowledged(err error, rows int64) error {
	return fmt.Errorf("%w; acknowledged before the error: %s", asked(err), countOf(rows, "row"))
}

// appendClient returns a client that retries for --retry-for.
func (a *rowCommands) appendClient(ctx context.Context, o *appendFlags, lost *lostRows) (*client.Client, error) {
	if o.retryFor < 0 {
		return nil, usage("--retry-for %v: give a duration like 10m, or 0 to fail at once", o.retryFor)
	}
	var startup time.Duration
	if o.waitForWriter {
		startup = o.retryFor
	}
	if err := a.findWriters(ctx, &o.clientFlags, startup); err != nil {
		return nil, suggestServer(err)
	}
	cfg, err := a.clientConfig(&o.caller)
	if err != nil {
		return nil, err
	}
	cfg.URL, cfg.Patience, cfg.WaitForServer = o.server, o.retryFor, o.waitForWriter
	cfg.OnLoss = lost.add
	if o.retryFor == 0 {
		cfg.Patience = -1
	}
	c, err := client.New(cfg)
	if err != nil {
		return nil, usage("--server: %w", err)
	}
	return c, nil
}

// appendedMany is the result of append --key-field.
type appendedMany struct {
	Rows    int64         `json:"rows"`
	Streams []bulk.Result `json:"streams"`
	// These count the rows that went to the default stream, and those without a usable time.
	Unrouted int `json:"unrouted,omitempty"`
	Untimed  int `json:"untimed,omitempty"`
}

func (a *rowCommands) printAppended(ap *bulk.Appender, many bool) error {
	all := ap.Sorted()
	rows := ap.Rows()
	count := countOf(rows, "row")
	if slices.ContainsFunc(all, func(r bulk.Result) bool { return r.LastLost != "" }) {
		count += " (some were lost)"
	}
	if many {
		if warning := ap.Decoder.FallbackWarning(); warning != "" {
			fmt.Fprintf(a.err, "strandline: warning: %s; --strict fails at such rows instead\n", printable.Name(warning))
		}
		if a.json {
			return a.printJSON(appendedMany{Rows: rows, Streams: all, Unrouted: ap.Decoder.Unrouted.Events, Untimed: ap.Decoder.Untimed.Events})
		}
		_, err := fmt.Fprintf(a.out, "%s into %s\n", count, countOf(len(all), "stream"))
		return err
	}
	if len(all) == 0 {
		all = append(all, bulk.Result{})
	}
	if all[0].Repeated {
		fmt.Fprintln(a.err, "strandline: nothing new was stored: an earlier append with this --producer and --sequence already stored these rows, "+
			"and they may have been deleted since; to append them again, use the next sequence")
	}
	if a.json {
		return a.printJSON(all[0])
	}
	if rows == 0 {
		_, err := fmt.Fprintln(a.out, "no rows")
		return err
	}
	_, err := fmt.Fprintf(a.out, "%s: %s, seq %d to %d; the last one is %s\n", printable.Name(all[0].Stream), count, all[0].First, all[0].Last, all[0].LastToken)
	return err
}
