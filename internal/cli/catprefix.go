package cli

import (
	"iter"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/broker"
)

// addCatPrefix lets cat or tail take --prefix instead of a stream.
func (a *rowCommands) addCatPrefix(cmd *cobra.Command, r *readFlags, tailFlag string) *cobra.Command {
	prefix := cmd.Flags().String("prefix", "", "read all streams whose name starts with this text, instead of STREAM")
	catStream := cmd.RunE
	cmd.Args = cobra.MaximumNArgs(1)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch byPrefix := a.typed(cmd, "prefix"); { // other commands have a setting of this name
		case byPrefix == (len(args) == 1):
			return usage("use either STREAM or --prefix; usage: %s", cmd.UseLine())
		case !byPrefix:
			return catStream(cmd, args)
		}
		if err := firstOf(r.check(a, cmd), r.checkTail(tailFlag, cmd.Flags().Changed(tailFlag))); err != nil {
			return err
		}
		return r.watched(cmd.Context(), a.catPrefix(cmd, *prefix, r))
	}
	return cmd
}

func (a *rowCommands) catPrefix(cmd *cobra.Command, prefix string, r *readFlags) (err error) {
	if r.from != "" || r.after != "" || r.offset.value != nil || r.to != "" {
		return usage("positions in --from, --after, --offset and --to apply to one stream; with --prefix, use --since and --until, or consume")
	}
	if r.fromEnd && (r.untilText != "" || r.published) {
		return usage("the last rows of a prefix cannot be combined with --until or --published; use cat --prefix with --since")
	}
	ctx := cmd.Context()
	r.streams, r.byPrefix = true, true
	rows := func(c *client.Client, o client.ReadOptions) iter.Seq2[client.Row, error] {
		return c.PrefixRows(ctx, prefix, o)
	}
	if r.server != "" {
		return a.readFrom(r, rows)
	}
	r.backend.source.selectPrefix(prefix)
	r.backend.allShards = r.backend.cold()
	t, err := a.openCold(ctx, &r.backend)
	if err != nil {
		return err
	}
	defer func() { err = closing(err, t) }()
	via, err := a.routeAsking(ctx, t, &r.caller, 0, r.backend.ownerUse(r.owner || r.follow))
	if err != nil {
		return err
	}
	defer a.limitMemory(bulkHeap)() // after the broker has sized its buffers

	if r.follow || r.fromEnd || !r.published && via.LimitingWriter(ctx) != "" {
		return a.copyThrough(ctx, via, r, rows)
	}
	q := broker.PrefixRead{Prefix: prefix, Since: r.since, Until: r.until, Limit: r.limit, Filter: r.brokerFilter(), Published: r.published}
	return a.printRead(ctx, via, r, "cat --prefix "+strconv.Quote(prefix), via.Session.ReadPrefix(ctx, q))
}
