package cli

import (
	"context"
	"fmt"
	"iter"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/segment"
)

func (a *rowCommands) scanCommand() *cobra.Command {
	r := readFlags{streams: true}
	var epoch uint32
	cmd := &cobra.Command{
		Use:   "scan SHARD",
		Short: "Print the rows of all streams in a shard, in order",
		Long: "Prints one row per line: the stream, a tab and the payload. " + whereRowsComeFrom + "\n\n" + withoutCatalogHelp + "\n\n" +
			"A position is a sequence number or a token. --from with a token exits 1 if the log diverged after a takeover, and prints" +
			" where to resume. --since and --until filter by row timestamp, and --contains, --where and --severity by content. --follow ends when the epoch closes.\n\n" +
			"A scan reads one epoch. It needs --epoch while an earlier one has live rows.",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			shard, err := parseShard(args[0])
			if err != nil {
				return err
			}
			if err := r.check(a, cmd); err != nil {
				return err
			}
			chain := segment.Chain{Epoch: segment.Epoch(epoch), Shard: shard}
			if r.server != "" {
				return r.watched(cmd.Context(), a.readFrom(&r, func(c *client.Client, o client.ReadOptions) iter.Seq2[client.Row, error] {
					return c.ShardRows(cmd.Context(), chain, o)
				}))
			}
			t, err := a.openCold(cmd.Context(), &r.backend)
			if err != nil {
				return err
			}
			defer func() { err = closing(err, t) }()
			return r.watched(cmd.Context(), a.scan(cmd.Context(), t, chain, &r))
		},
	}
	r.register(cmd.Flags())
	cmd.Flags().Uint32Var(&epoch, "epoch", 0, "epoch of the shard (default: the newest)")
	return cmd
}

func (a *rowCommands) scan(ctx context.Context, t *tier, chain segment.Chain, r *readFlags) error {
	via, err := a.routeAsking(ctx, t, &r.caller, chain.Epoch, r.backend.ownerUse(r.owner))
	if err != nil {
		return err
	}
	given := broker.ShardRef{Shard: chain.Shard, Epoch: chain.Epoch}
	chain.Epoch = via.Session.Epoch()
	want, err := r.rangeIn(nil, chain.Epoch)
	if err != nil {
		return err
	}
	if err := via.Session.CheckShardEpoch(ctx, given, want); err != nil {
		return err
	}
	for _, p := range []segment.Pos{want.From, want.To} {
		if p != (segment.Pos{}) && p.Epoch != chain.Epoch {
			return usage("position %s is from another epoch than the shard's (%d): set --epoch", p, chain.Epoch)
		}
	}
	served := func(c *client.Client, o client.ReadOptions) iter.Seq2[client.Row, error] {
		return c.ShardRows(ctx, chain, o)
	}
	if err := r.checkStartAtOwner(ctx, via, &want, served); err != nil {
		return err
	}
	if r.follow {
		return a.copyThrough(ctx, via, r, served)
	}
	_, rows := via.Session.ReadShard(ctx, broker.ShardRef{Shard: chain.Shard}, want)
	return a.printRead(ctx, via, r, fmt.Sprintf("scan shard %d", chain.Shard), rows)
}
