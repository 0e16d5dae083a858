package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/streams/streamops"
)

// cursorArgs lets a command on a cursor take --prefix instead of its first argument, the stream.
// It returns a function that reports the prefix, if one was given.
func (a *rowCommands) cursorArgs(cmd *cobra.Command, withStream int) (prefix func() (string, bool)) {
	text := cmd.Flags().String("prefix", "", "use a cursor on all streams whose name starts with this text, instead of STREAM")
	cmd.Args = cobra.MaximumNArgs(withStream)
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		want := withStream
		if a.typed(cmd, "prefix") {
			want--
		}
		if len(args) != want {
			return usage("use either STREAM or --prefix; usage: %s", cmd.UseLine())
		}
		return run(cmd, args)
	}
	return func() (string, bool) { return *text, a.typed(cmd, "prefix") } // other commands have a setting of this name
}

func (a *rowCommands) consumePrefix(ctx context.Context, tg target, prefix string, o client.PrefixConsumeOptions, r *readFlags) error {
	if err := (streamops.PrefixCursorID{Prefix: prefix, Name: o.Name}).Check(); err != nil {
		return err
	}
	r.streams, r.byPrefix = true, true
	o.Warn = func(err error) { fmt.Fprintln(a.err, "strandline: warning:", err) }
	return r.watched(ctx, a.withWholePrefix(ctx, tg, r.follow, func(c *client.Client) error {
		out := r.printer(a)
		return c.ConsumePrefix(ctx, prefix, o, func(rows []client.Row) error {
			_, err := out.batch(rows)
			return err
		})
	}))
}

// withWholePrefix is withReader for a cursor on a prefix. An owner omits the streams that a limited token
// does not cover, and the cursor would pass their rows. So a writer must serve such a token, and check it.
func (a *rowCommands) withWholePrefix(ctx context.Context, tg target, preferOwner bool, f request) error {
	tg.owners = tg.backend.ownerUse(preferOwner)
	return a.withRoute(ctx, tg, node.ModeWrite, f, func(via *route) error {
		if writer := via.LimitingWriter(ctx); writer != "" {
			return asked(f.on(a.newClientWith(writer, &tg.at.caller, cmp.Or(tg.patience, commandPatience))))
		}
		return via.Read(ctx, f)
	})
}

// prefixCursorResult is the JSON output of reset and rm.
type prefixCursorResult struct {
	Prefix string `json:"prefix"`
	Name   string `json:"name"`
}

func (a *rowCommands) resetPrefixCursor(ctx context.Context, tg target, id prefixCursorResult, to string) error {
	if to != "start" && to != "end" && to != client.FromNow {
		return usage("--to %q: a prefix cursor has a position in each shard, so use start or end", to)
	}
	return a.withWriter(ctx, tg, node.ModeWrite, "", func(c *client.Client) error {
		if err := c.ResetPrefixCursor(ctx, id.Prefix, id.Name, to); err != nil {
			return err
		}
		return printResult(a.app, id, fmt.Sprintf("Reset cursor %q on prefix %q to %s.", id.Name, id.Prefix, to))
	})
}

func (a *rowCommands) removePrefixCursor(ctx context.Context, tg target, id prefixCursorResult) error {
	return a.withTarget(ctx, tg, node.ModeWrite, func(c *client.Client) error {
		if err := c.RemovePrefixCursor(ctx, id.Prefix, id.Name); err != nil {
			return err
		}
		return printResult(a.app, id, fmt.Sprintf("Deleted cursor %q on prefix %q.", id.Name, id.Prefix))
	})
}

// explainPrefixCursor adds the next step to the error of a command that was given a prefix as its stream.
func explainPrefixCursor(ctx context.Context, c *client.Client, stream, name string, err error) error {
	if !errors.Is(err, client.ErrNoConsumer) && !errors.Is(err, client.ErrNoStream) {
		return err
	}
	all, _ := c.Cursors(ctx, "") // without the listing, the error is returned as it is
	for _, k := range all {
		if k.Prefix != nil && *k.Prefix == strings.TrimSuffix(stream, "*") && k.Name == name {
			return fmt.Errorf("%w; for the prefix cursor of that name, use --prefix %q instead of the stream", err, *k.Prefix)
		}
	}
	return err
}
