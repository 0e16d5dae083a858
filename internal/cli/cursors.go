package cli

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

func (a *rowCommands) consumeCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "consume [STREAM] --name CURSOR",
		Short: "Print the unread rows of a stream or prefix, and remember the position",
		Long: "Prints like cat, and advances a durable cursor after each batch is written. A new cursor starts at the first row. " +
			"Delivery is at least once: a crash can repeat the last batch. Run one consumer per stream cursor.\n\n" +
			"--prefix consumes all present and future streams under a prefix, each in order, and starts each line with the stream and a tab. " +
			"Processes with the same prefix and name divide the shards among themselves, and take over from a dead one within 15 seconds.\n\n" +
			whereRowsComeFrom + "\n\nIf rows expire or are deleted before they are consumed, " +
			"the command fails until you run cursors reset or, with --prefix, add --skip-expired.",
	}
	tg := newTarget(cmd.Flags())
	name := cmd.Flags().String("name", "", "name of the cursor, which is created if it does not exist")
	skip := cmd.Flags().Bool("skip-expired", false, "with --prefix, continue after rows that were deleted or expired before they were consumed")
	var r readFlags
	r.registerOutput(cmd.Flags())
	var prefixFlag func() (string, bool)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ctx := cmd.Context()
		if *name == "" {
			return usage("--name is required: it names the cursor that remembers the position")
		}
		if err := r.check(a, cmd); err != nil {
			return err
		}
		if r.follow {
			tg.patience = followPatience
		}
		if prefix, given := prefixFlag(); given {
			return a.consumePrefix(ctx, tg, prefix, client.PrefixConsumeOptions{Name: *name, Limit: r.limit, Follow: r.follow, SkipExpired: *skip}, &r)
		}
		if *skip {
			return usage("--skip-expired needs --prefix; to skip the deleted rows of one stream, run strandline cursors reset")
		}
		stream := args[0]
		if err := (streamops.CursorID{Stream: stream, Name: *name}).Check(); err != nil {
			return err
		}
		err := a.withReader(ctx, tg, node.ModeWrite, func(c *client.Client) error {
			out := r.printer(a)
			return c.Consume(ctx, stream, client.ConsumeOptions{Name: *name, Limit: r.limit, Follow: r.follow}, func(rows []client.Row) error {
				n, err := out.batch(rows)
				if err != nil && n > 0 { // Consume acknowledges only whole batches
					err = errors.Join(err, c.AckCursor(ctx, stream, *name, rows[n-1].Position()))
				}
				return err
			})
		})
		if a.readEmptyPartition(&r, err) {
			return nil
		}
		if errors.Is(err, client.ErrNoStream) {
			return a.noSuchStream(stream)
		}
		return r.watched(ctx, err)
	}
	prefixFlag = a.cursorArgs(cmd, 1)
	return cmd
}

// batch prints rows and flushes them. It returns how many are known to be written.
func (p *rowPrinter) batch(rows []client.Row) (n int, err error) {
	for _, row := range rows {
		if err = p.row(row.Stream, &coldload.Row{Epoch: row.Epoch, Term: row.Term, Row: row.Row}); err != nil {
			break
		}
		n++
	}
	if err := p.flush(); err != nil {
		return 0, err
	}
	return n, err
}

func (a *rowCommands) cursorsCommand() *cobra.Command {
	return parentCommand(&cobra.Command{
		Use: "cursors", Short: "List, reset or delete the cursors of consume",
		Long: "A cursor is a named position in one stream, or in all streams with a prefix. Unlike a shard's consumers, it does not delay retention.",
	}, a.cursorsLs(), a.cursorsReset(), a.cursorsRm())
}

func (a *rowCommands) cursorsLs() *cobra.Command {
	cmd := &cobra.Command{
		Use: "ls [STREAM]", Short: "List cursors and Kafka consumer groups with their lag in rows",
		Long: "A prefix cursor is listed with a * after its prefix. A ~ marks an estimate. Rows that are not uploaded yet count for the streams of one writer: the data directory's, or the one in --server. " +
			"With --json, a group's offset in a partition is an entry with \"group\": true.",
		Args: cobra.MaximumNArgs(1),
	}
	tg := newTarget(cmd.Flags())
	prefix := cmd.Flags().String("prefix", "", "list only the cursors on prefixes and streams that start with this text")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		stream := ""
		byPrefix := a.typed(cmd, "prefix")
		if byPrefix && len(args) > 0 {
			return usage("use either STREAM or --prefix; usage: %s", cmd.UseLine())
		}
		if len(args) > 0 {
			stream = args[0]
		}
		return a.withWriter(cmd.Context(), tg, node.ModeRead, stream, func(c *client.Client) error {
			cursors, err := c.Cursors(cmd.Context(), stream)
			if err != nil {
				return err
			}
			if byPrefix {
				return a.printCursors(slices.DeleteFunc(cursors, func(c client.Cursor) bool { return !strings.HasPrefix(*cmp.Or(c.Prefix, &c.Stream), *prefix) }))
			}
			offsets, err := listGroupOffsets(cmd.Context(), c, stream)
			if err != nil {
				return err
			}
			return a.printCursorsAndGroups(cursors, offsets)
		})
	}
	return cmd
}

func (a *rowCommands) printCursors(cursors []client.Cursor) error {
	if a.json {
		return a.printJSON(cursors)
	}
	rows := [][]string{{"STREAM", "CURSOR", "NEXT", "LAG", "UPDATED", "STATE", "TIME LAG"}}
	for _, c := range cursors {
		lag, state := countText(c.Lag), "ok"
		if c.Estimated {
			lag = "~" + lag
		}
		if c.Trimmed {
			state = "trimmed"
		}
		source, next := c.Stream, nextText(c.Next)
		if c.Prefix != nil {
			source, next = *c.Prefix+"*", "-"
		}
		rows = append(rows, []string{source, c.Name, next, lag, c.Updated.Format(time.RFC3339), state, unreadAgeText(c.LagSeconds)})
	}
	return table(a.out, rows)
}

func unreadAgeText(seconds *float64) string {
	if seconds == nil {
		return "unknown"
	}
	return (time.Duration(*seconds) * time.Second).String()
}

func nextText(p client.Position) string {
	if p == (client.Position{}) {
		return "start"
	}
	return segment.Pos(p).String()
}

// cursorResult is the JSON output of reset and rm.
type cursorResult struct {
	Stream string           `json:"stream"`
	Name   string           `json:"name"`
	Next   *client.Position `json:"next,omitempty"`
	// Created is set by a reset of a cursor that did not exist.
	Created bool `json:"created,omitempty"`
}

func (a *rowCommands) cursorsReset() *cobra.Command {
	cmd := &cobra.Command{
		Use: "reset [STREAM] CURSOR", Short: "Move a cursor to the start, the end or a position",
		Long: "Creates the cursor if it does not exist. Stop a stream cursor's consumer first, or an acknowledgement in flight can advance it again. " +
			"A prefix cursor moves only to the start or the end, and its consumers may keep running.",
	}
	tg := newTarget(cmd.Flags())
	to := cmd.Flags().String("to", "start", "the next row to consume: start (the oldest retained row), end (only new rows) or a position")
	var prefixFlag func() (string, bool)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if prefix, given := prefixFlag(); given {
			return a.resetPrefixCursor(cmd.Context(), tg, prefixCursorResult{prefix, args[0]}, *to)
		}
		return a.withStreamOwner(cmd.Context(), tg, args[0], func(c *client.Client) error {
			// A reset also repairs an unreadable cursor, so it must not depend on the listing.
			before, listErr := c.Cursors(cmd.Context(), args[0])
			next, err := c.ResetCursor(cmd.Context(), args[0], args[1], *to)
			if err != nil {
				return explainPrefixCursor(cmd.Context(), c, args[0], args[1], err)
			}
			result := cursorResult{Stream: args[0], Name: args[1], Next: &next}
			text := "Reset cursor %q on %q to %s."
			if listErr != nil {
				text = "Reset or created cursor %q on %q at %s."
			} else if result.Created = !slices.ContainsFunc(before, func(k client.Cursor) bool { return k.Name == args[1] }); result.Created {
				text = "Created cursor %q on %q at %s; it did not exist. To see the others, run strandline cursors ls."
			}
			text = fmt.Sprintf(text, args[1], args[0], nextText(next))
			if result.Created && isGroup(cmd.Context(), c, args[0], args[1]) {
				text += "\nThe Kafka group of that name is unchanged; " + groupAdvice + "."
			}
			return printResult(a.app, result, text)
		})
	}
	prefixFlag = a.cursorArgs(cmd, 2)
	return cmd
}

func (a *rowCommands) cursorsRm() *cobra.Command {
	cmd := &cobra.Command{Use: "rm [STREAM] CURSOR", Short: "Delete a cursor"}
	tg := newTarget(cmd.Flags())
	var prefixFlag func() (string, bool)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if prefix, given := prefixFlag(); given {
			return a.removePrefixCursor(cmd.Context(), tg, prefixCursorResult{prefix, args[0]})
		}
		return a.withTarget(cmd.Context(), tg, node.ModeWrite, func(c *client.Client) error {
			err := c.RemoveCursor(cmd.Context(), args[0], args[1])
			if errors.Is(err, client.ErrNoConsumer) && isGroup(cmd.Context(), c, args[0], args[1]) {
				return fmt.Errorf("%w: %q on %q is a Kafka group, not a cursor; %s", client.ErrNoConsumer, args[1], args[0], groupAdvice)
			}
			if err != nil {
				return explainPrefixCursor(cmd.Context(), c, args[0], args[1], err)
			}
			return printResult(a.app, cursorResult{Stream: args[0], Name: args[1]}, fmt.Sprintf("Deleted cursor %q on %q.", args[1], args[0]))
		})
	}
	prefixFlag = a.cursorArgs(cmd, 2)
	return cmd
}
