package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/segment"
)

// streamLine is a stream for machines.
type streamLine struct {
	Name                  string      `json:"name"`
	LiveFrom              positionOut `json:"live_from"`
	Last                  positionOut `json:"last"`
	Unpublished           positionOut `json:"unpublished,omitzero"` // the last acknowledged row, if it is after Last
	Deleted               bool        `json:"deleted"`
	Created               string      `json:"created"`
	AsOf                  string      `json:"as_of,omitempty"` // without the catalog
	*client.StreamDetails             // with --long
}

type positionOut struct {
	Epoch segment.Epoch `json:"epoch"`
	Seq   segment.Seq   `json:"seq"`
}

func lineOfStream(s *catalog.Stream) streamLine {
	return streamLine{
		Name: s.Name, LiveFrom: positionOut(s.LiveFrom), Last: positionOut(s.Last),
		Deleted: s.Deleted, Created: s.Created.UTC().Format(createdForm),
	}
}

const createdForm = "2006-01-02T15:04:05.000Z07:00"

func (a *rowCommands) streamsCommand() *cobra.Command {
	var b backendFlags
	var from clientFlags
	var prefix string
	var long, all, live, published bool
	cmd := &cobra.Command{
		Use:   "streams",
		Short: "List streams with their first and last positions",
		Long: whereRowsComeFrom + "\n\n" + withoutCatalogHelp + "\n\n" +
			"The table omits deleted and emptied streams unless --all is given. --json includes them unless --live is given.\n\n" +
			"With --long, sizes are after compression. A ~ marks an estimate after a trim, and a > marks a lower bound, for example because the newest rows are not uploaded yet. " +
			"The last write is an arrival time, not a row timestamp.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if all && live {
				return usage("use either --all or --live")
			}
			b.source.selectPrefix(prefix)
			o := client.ListOptions{Prefix: prefix, Details: long, Live: live || !all && !a.json, Published: published}
			tg, list := target{backend: &b, at: &from}, func(c *client.Client) error { return a.listStreams(cmd.Context(), c, o) }
			if published {
				return a.withTarget(cmd.Context(), tg, node.ModeRead, list)
			}
			return a.withReader(cmd.Context(), tg, node.ModeRead, list)
		},
	}
	b.register(cmd.Flags())
	b.source.registerWithoutRows(cmd.Flags())
	cmd.Flags().BoolVar(&published, "published", false, publishedHelp)
	from.register(cmd.Flags(), "", askServer)
	cmd.Flags().StringVar(&prefix, "prefix", "", "list only streams whose name starts with this prefix")
	cmd.Flags().BoolVar(&all, "all", false, "include deleted and emptied streams (the default with --json)")
	cmd.Flags().BoolVar(&live, "live", false, "omit deleted and emptied streams (the default without --json)")
	cmd.Flags().BoolVarP(&long, "long", "l", false, "also show rows, bytes, shard, last write and retention rule")
	return cmd
}

// askServer is what --server means to commands that need none.
const askServer = "use these comma-separated server URLs instead of the catalog and bucket"

func (a *deleteCommands) trimCommand() *cobra.Command {
	var before string
	var yes *bool
	var o client.TrimOptions
	var b backendFlags
	var at clientFlags
	cmd := &cobra.Command{
		Use:   "trim STREAM {POS | --before TIME}",
		Short: "Permanently delete a stream's rows before a position or a time",
		Long: "POS is SEQ, EPOCH.SEQ or a token, and can be at most one past the last row. The row at POS is kept. Earlier " +
			"rows are no longer returned, and the auditor later removes them from the bucket.\n\n" +
			"A bare SEQ is in the current epoch. It is refused while the stream has live rows in an earlier epoch: use EPOCH.SEQ.\n\n" +
			"--before uses row timestamps, like cat --since. It keeps the first row at or after TIME and every row that follows it.",
		Args: cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			o.Purge = o.Purge && a.typed(cmd, "purge") // a setting for rm must not change what trim does
			if err := a.checkReference(cmd, o.Purge, &o.Reference); err != nil {
				return err
			}
			switch byTime := a.typed(cmd, "before") && before != ""; {
			case byTime == (len(args) == 2):
				return usage("give either POS or --before; usage: %s", cmd.UseLine())
			case byTime:
				return a.trimBefore(cmd.Context(), target{backend: &b, at: &at}, args[0], consent{*yes, before}, o)
			}
			if at.server != "" {
				return a.trimAt(cmd.Context(), &at, args[0], args[1], o)
			}
			return a.trim(cmd.Context(), target{backend: &b, at: &at}, args[0], args[1], o)
		},
	}
	b.register(cmd.Flags())
	at.register(cmd.Flags(), "", askServer)
	yes = cmd.Flags().Bool("yes", false, "with --before, do not ask on a terminal; a trim at POS never asks")
	cmd.Flags().StringVar(&before, "before", "", "delete rows older than this: a duration such as 30d, a date, or a time")
	cmd.Flags().BoolVar(&o.Purge, "purge", false, "remove the stream's trimmed rows from storage in about 30 minutes (three read graces), with a receipt; needs a running auditor")
	referenceFlag(cmd.Flags(), &o.Reference)
	return cmd
}

// trim goes to the catalog itself.
func (a *deleteCommands) trim(ctx context.Context, tg target, stream, below string, o client.TrimOptions) error {
	unchanged, receipt := false, ""
	s, err := a.deleteStreamDirectly(ctx, tg, stream, deletion{
		here: func(session *broker.Session, tops []catalog.Topology) error {
			pos, err := position(tops, session.Epoch(), "POS", below)
			if err != nil {
				return err
			}
			done, err := session.Trim(ctx, stream, pos, broker.DeleteOptions{Purge: o.Purge, Reference: o.Reference})
			if err != nil {
				return fmt.Errorf("trim %s: %w", printable.Name(stream), err)
			}
			unchanged, receipt = done.Unchanged, done.Receipt
			return nil
		},
		atServer: func(c *client.Client) error {
			done, err := c.TrimWith(ctx, stream, below, o)
			unchanged, receipt = done.Unchanged, done.Receipt
			return err
		},
	})
	if err != nil {
		return err
	}
	text := trimmedText(stream, s.LiveFrom)
	if unchanged {
		text = emptyTrimText(stream, below)
	}
	return printResult(a.app, deletedLine{lineOfStream(&s), unchanged, o.Purge, receipt}, text+a.receiptNotice(ctx, tg, receipt))
}

// deletedLine is the result of trim or rm without --server.
type deletedLine struct {
	streamLine
	Unchanged bool   `json:"unchanged,omitempty"`
	Purging   bool   `json:"purging,omitempty"`
	Receipt   string `json:"receipt,omitempty"`
}

func trimmedText(stream string, liveFrom segment.Pos) string {
	return fmt.Sprintf("%s: trimmed, live from %s", printable.Name(stream), liveFrom)
}

func emptyTrimText(stream, pos string) string {
	return fmt.Sprintf("%s: nothing was deleted; the stream has no row before %s", printable.Name(stream), pos)
}

// trimAt asks a server.
func (a *deleteCommands) trimAt(ctx context.Context, at *clientFlags, stream, pos string, o client.TrimOptions) error {
	if err := checkPosition("POS", pos); err != nil {
		return err
	}
	c, err := a.newClient(at.server, &at.caller)
	if err != nil {
		return err
	}
	got, err := c.TrimWith(ctx, stream, pos, o)
	if err != nil {
		return a.explainNoStream(stream, asked(err))
	}
	return a.printTrimmed(ctx, target{at: at}, got, emptyTrimText(stream, pos))
}

func (a *deleteCommands) printTrimmed(ctx context.Context, tg target, got client.Trimmed, ifUnchanged string) error {
	text := trimmedText(got.Stream, segment.Pos(got.LiveFrom))
	if got.Unchanged {
		text = ifUnchanged
	}
	return printResult(a.app, got, text+a.receiptNotice(ctx, tg, got.Receipt))
}

func (a *deleteCommands) rmCommand() *cobra.Command {
	var bulk bulkDelete
	var b backendFlags
	var at clientFlags
	cmd := &cobra.Command{
		Use:   "rm {STREAM | --prefix PREFIX}",
		Short: "Permanently delete a stream, or all streams with a prefix",
		Long: "On a terminal, it shows the rows and bytes and asks first. With --prefix, it also asks without a terminal.\n\n" +
			"Positions are not reused: later appends to the same name continue at higher sequence numbers.\n\n" +
			"Every acknowledged row is permanently deleted, including those that are not uploaded yet. If the shard's writer cannot be reached, " +
			"or did not stop cleanly, rm waits up to 8 seconds for another automatic writer to take over, and otherwise fails. " +
			"If the writer stops responding after it was sent the delete, the outcome is unknown, even with --force.\n\n" +
			"With --force, rm takes the shard over itself. As in any takeover, the old writer's unpublished ack=local rows are quarantined, " +
			"including those of other streams, and a static or embedded writer must be restarted.",
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			bulk.Force = bulk.Force && a.typed(cmd, "force")
			if err := a.checkReference(cmd, bulk.Purge, &bulk.Reference); err != nil {
				return err
			}
			if bulk.Force && !bulk.DryRun {
				fmt.Fprintln(a.err, forceWarning)
			}
			switch byPrefix := a.typed(cmd, "prefix"); {
			case byPrefix == (len(args) == 1):
				return usage("give either STREAM or --prefix; usage: %s", cmd.UseLine())
			case byPrefix:
				return a.rmPrefix(cmd.Context(), target{backend: &b, at: &at}, bulk)
			case bulk.DryRun:
				return usage("--dry-run (%s) requires --prefix; nothing was deleted", a.set.Source(pathOf(cmd), "dry-run"))
			}
			tg := target{backend: &b, at: &at}
			if err := a.confirmStreamDelete(cmd.Context(), tg, args[0], bulk); err != nil {
				return err
			}
			return a.rm(cmd.Context(), tg, args[0], bulk.DeleteOptions)
		},
	}
	cmd.Flags().StringVar(&bulk.prefix, "prefix", "", "delete every stream whose name starts with this text, after asking for confirmation")
	cmd.Flags().BoolVar(&bulk.yes, "yes", false, "do not ask for confirmation")
	cmd.Flags().BoolVar(&bulk.DryRun, "dry-run", false, "with --prefix, count the streams and delete nothing")
	cmd.Flags().BoolVar(&bulk.Force, "force", false, "take over the shard of a writer that cannot be reached; its unpublished local rows of all streams are quarantined")
	cmd.Flags().BoolVar(&bulk.Purge, "purge", false, "remove the rows from storage in about 30 minutes (three read graces) instead of after --gc-max-age, with a receipt; needs a running auditor, and also works on a deleted stream")
	referenceFlag(cmd.Flags(), &bulk.Reference)
	b.register(cmd.Flags())
	at.register(cmd.Flags(), "", askServer)
	return cmd
}

func (a *deleteCommands) rm(ctx context.Context, tg target, stream string, o client.DeleteOptions) (err error) {
	var got client.Trimmed
	var taken []segment.Shard
	defer func() { a.reportTaken(taken) }()
	d := deletion{
		here: func(s *broker.Session, _ []catalog.Topology) error {
			done, err := s.Delete(ctx, stream, broker.DeleteOptions{Purge: o.Purge, Reference: o.Reference, Force: o.Force})
			got.Receipt = done.Receipt
			if taken = done.Taken; err != nil {
				return fmt.Errorf("rm %s: %w", printable.Name(stream), err)
			}
			return nil
		},
		atServer: func(c *client.Client) (err error) {
			got, taken, err = c.DeleteWith(ctx, stream, o)
			return err
		},
	}
	var s catalog.Stream
	if tg.at.server != "" {
		err = a.explainNoStream(stream, a.runDeletion(ctx, tg, node.ModeWrite, d))
	} else {
		s, err = a.deleteStreamDirectly(ctx, tg, stream, d)
	}
	if err != nil {
		return err
	}
	text := printable.Name(stream) + ": deleted"
	switch {
	case o.Force && s.LiveFrom == segment.Pos{} && got.LiveFrom == client.Position{}:
		text = fmt.Sprintf("Stream %q has no uploaded rows to delete. The delete is recorded for any others.", stream)
	case o.Purge:
		text = fmt.Sprintf("Deleted stream %q and scheduled its purge; see strandline status. A stopped writer removes its local copies when it next runs.", stream)
	}
	if o.Purge {
		text += a.purgeNotice(ctx, tg, got.Receipt)
	}
	if tg.at.server != "" {
		return printResult(a.app, got, text)
	}
	return printResult(a.app, deletedLine{streamLine: lineOfStream(&s), Purging: o.Purge, Receipt: got.Receipt}, text)
}
